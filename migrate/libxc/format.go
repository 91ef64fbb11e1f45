package libxc

import "fmt"

// PageSize is the size of a guest page in bytes.
const PageSize = 4096

// MaxBatch is the maximum number of pages in a PAGE_DATA record of Xen's stream. In each pass over the guest's memory,
// every record except the last has this many.
const MaxBatch = 1024

// Size limits for the parts of a stream, in bytes.
const (
	maxConfig = 32 << 10 // the guest's configuration, typically 2 KiB
	maxHead   = 60 << 10 // everything before the first page
	maxTail   = 32 << 20 // everything after the last page
)

// Type is the type of a page frame (XEN_DOMCTL_PFINFO_*).
type Type uint8

// The page types of PVH and HVM guests. The other values are page tables of PV guests.
const (
	Normal   Type = 0x0
	Broken   Type = 0xd // the host's memory for the frame is faulty
	Allocate Type = 0xe // the frame is allocated, but no content is sent
	Absent   Type = 0xf // the frame is not populated
)

// HasContent reports whether the stream includes the content of a page of this type.
func (t Type) HasContent() bool { return t == Normal }

// Page is the frame number and the type of a guest page.
type Page struct {
	Frame uint64
	Type  Type
}

// Layout of a page frame in a PAGE_DATA record.
const (
	frameBits = 52
	frameMask = 1<<frameBits - 1
	typeShift = 60
)

// xlMagic opens the stream (tools/xl/xl.h, savefileheader_magic).
const xlMagic = "Xen saved domain, xl format\n \x00 \r"

const (
	xlHeader  = 48 // magic, byte order, mandatory and optional flags, length of what follows
	byteOrder = 0x01020304
	xlFlags   = 3 // the configuration is JSON, and the stream has libxl's format version 2

	libxlHeader  = 16
	libxlMagic   = "LibxlFmt"
	libxlVersion = 2

	libxcHeaders = 40 // image and domain header
	libxcMagic   = "\xff\xff\xff\xff\xff\xff\xff\xffXENF"
	hvmGuest     = 2 // PVH guests, too
	pageShift    = 12

	recordHeader = 8 // u32 type, u32 length of the body, which is padded to 8 bytes
	batchHeader  = 8 // u32 count, u32 reserved
)

// kind is the type of a record. libxl and libxc have separate numberings.
type kind uint32

const (
	end       kind = 0x00
	pageData  kind = 0x01
	tscInfo   kind = 0x08
	context   kind = 0x09
	params    kind = 0x0a
	staticEnd kind = 0x10
	cpuid     kind = 0x11
	msr       kind = 0x12

	libxcContext  kind = 1
	emulatorStore kind = 2
	emulatorState kind = 3
)

var names = map[kind]string{
	end:       "END",
	pageData:  "PAGE_DATA",
	0x02:      "X86_PV_INFO",
	0x03:      "X86_PV_P2M_FRAMES",
	0x04:      "X86_PV_VCPU_BASIC",
	0x05:      "X86_PV_VCPU_EXTENDED",
	0x06:      "X86_PV_VCPU_XSAVE",
	0x07:      "SHARED_INFO",
	tscInfo:   "X86_TSC_INFO",
	context:   "HVM_CONTEXT",
	params:    "HVM_PARAMS",
	0x0b:      "TOOLSTACK",
	0x0c:      "X86_PV_VCPU_MSRS",
	0x0d:      "VERIFY",
	0x0e:      "CHECKPOINT",
	0x0f:      "CHECKPOINT_DIRTY_PFN_LIST",
	staticEnd: "STATIC_DATA_END",
	cpuid:     "X86_CPUID_POLICY",
	msr:       "X86_MSR_POLICY",
}

func (k kind) String() string {
	if name, known := names[k]; known {
		return name
	}
	return fmt.Sprintf("0x%08x", uint32(k))
}

// Error describes an invalid field of the stream, and its position.
type Error struct {
	Offset int64 // bytes from the start of the stream
	Field  string
	Err    error
}

func (e *Error) Error() string {
	return fmt.Sprintf("Xen's stream, %s at offset %d: %v", e.Field, e.Offset, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }
