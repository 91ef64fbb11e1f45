// This library is preloaded into the emulator, so that the emulated machine can run UEFI guests under KVM.
//
// When such a guest writes CR8 while an interrupt is pending, QEMU 10.0 raises the interrupt without holding its big
// lock, and aborts in tcg_handle_interrupt. The interrupt handlers of OVMF write CR8. The library takes the lock around
// that function. It uses symbols that QEMU exports for its modules, and does nothing if they are missing.
#include <stdbool.h>

struct notifier {
	void (*notify)(struct notifier *, void *);
	void *links[2];
};

#define QEMU __attribute__((weak))
QEMU void qemu_add_machine_init_done_notifier(struct notifier *);
QEMU void **cpus_get_accel(void);
QEMU void tcg_handle_interrupt(void *cpu, int mask);
QEMU bool bql_locked(void);
QEMU void bql_lock_impl(const char *file, int line);
QEMU void bql_unlock(void);

static void handle_interrupt(void *cpu, int mask) {
	bool held = bql_locked();
	if (!held)
		bql_lock_impl(__FILE__, __LINE__);
	tcg_handle_interrupt(cpu, mask);
	if (!held)
		bql_unlock();
}

// install replaces the function in the accelerator's table of operations, which has about 30 words.
static void install(struct notifier *n, void *data) {
	void **operations = cpus_get_accel();
	for (int i = 0; i < 30; i++) {
		if (operations[i] == (void *)tcg_handle_interrupt) {
			operations[i] = (void *)handle_interrupt;
			return;
		}
	}
}

__attribute__((constructor)) static void load(void) {
	static struct notifier ready = {install};
	if (qemu_add_machine_init_done_notifier && cpus_get_accel && tcg_handle_interrupt && bql_lock_impl)
		qemu_add_machine_init_done_notifier(&ready);
}
