package link

// Effort is the compression level for pages. All levels except None use zstd.
//
// The table shows the input speed (MB/s) and the compression ratio on one EPYC core, for 64 KiB batches of code and
// data with 22 % random content. The ranking is the same for the RAM of a freshly booted Debian guest.
//
//	libzstd 3    160  .577        klauspost zstd fastest  258  .640
//	libzstd 1    360  .595        s2                      674  .693
//	libzstd -1   493  .626        lz4 (pierrec)           353  .680
//	libzstd -5   703  .714
//
// s2 is no better than libzstd -5, and would be one more format to support.
type Effort uint8

// The compression levels, from slowest to fastest.
const (
	Thorough Effort = iota // libzstd 3
	Usual                  // libzstd 1
	Quick                  // libzstd -1
	Hasty                  // libzstd -5
	None                   // no compression
)

// mbPerS is the approximate compression speed of each level on one core, in MB/s. Only the ratios matter.
var mbPerS = [...]float64{Thorough: 160, Usual: 360, Quick: 490, Hasty: 700}

// Slowdown returns how many times longer the next stronger level takes than e. It returns 1 for Thorough and None,
// which have no level to compare with.
func (e Effort) Slowdown() float64 {
	if e == Thorough || e == None {
		return 1
	}
	return mbPerS[e] / mbPerS[e-1]
}
