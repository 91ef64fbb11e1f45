# This script simulates guests. It runs as bumpless.service, starts competing programs in system.slice,
# and measures what each side gets.
cd /sys/fs/cgroup

# value FILE KEY prints the value of KEY in FILE. It uses only builtins, so that it takes little CPU time.
value() {
	while read -r key rest; do
		[ "$key" != "$2" ] || echo "$rest"
	done <"$1"
}

# now prints the seconds since boot.
now() {
	read -r up _ </proc/uptime
	echo "${up%.*}"
}

others() { systemd-run --quiet --collect --slice=system.slice "$@"; }

# cpu keeps both sides busy for 10 s and prints their CPU time in microseconds.
cpu() {
	others --unit=busy sh -c 'while :; do :; done'
	guests=$(value bumpless.slice/cpu.stat usage_usec) rest=$(value system.slice/cpu.stat usage_usec)
	end=$(($(now) + 10))
	while read -r up _ </proc/uptime && [ "${up%.*}" -lt $end ]; do :; done
	guests=$(($(value bumpless.slice/cpu.stat usage_usec) - guests)) rest=$(($(value system.slice/cpu.stat usage_usec) - rest))
	systemctl kill --signal=KILL busy
	echo "guests=$guests others=$rest"
}

# memory leaves 64 MiB of guest memory idle while another program allocates 40 MiB more than is available.
# It prints how many bytes of each side were swapped out.
memory() {
	perl -e 'vec($kept, (64 << 20) - 1, 8) = 1; open F, ">/run/filled"; close F; sleep 1000' &
	while [ ! -e /run/filled ]; do sleep 0.2; done
	rest_kib=$(sed -n 's/^MemAvailable: *\([0-9]*\) kB/\1/p' /proc/meminfo)
	others --unit=hog perl -e 'vec($taken, ($ARGV[0] << 10) + (40 << 20), 8) = 1; open F, ">/run/taken"; close F; sleep 1000' "$rest_kib"
	while [ ! -e /run/taken ]; do sleep 0.2; done
	echo "guests=$(cat bumpless.slice/memory.swap.current) others=$(cat system.slice/memory.swap.current)"
	systemctl kill --signal=KILL hog
	kill $!
	rm /run/filled /run/taken
}

# partition START LENGTH adds /dev/vda3, in bytes, with the ioctl BLKPG. A minimal Debian 13 has no addpart.
partition() {
	perl -e 'open D, "/dev/vda" or die $!; $p = pack "q q i x132", @ARGV, 3;
		$request = pack "i i i x4 P", 1, 0, length $p, $p; ioctl D, 0x1269, $request or die $!' "$@"
}

"$@"
