package bundle

import (
	"bytes"
	"io"
)

// Header returns the start of a bundle: everything except its files. It does not verify the signature.
func Header(file io.ReaderAt) ([]byte, error) {
	signed, signature, err := readSigned(file)
	return append(signed, signature...), err
}

// Assemble returns the bundle that consists of a header and its installed files. So a host can supply its own release
// without storing it twice. kernel and root may be longer than their files. The receiver must verify the result.
func Assemble(header []byte, kernel, root io.ReaderAt) (*io.SectionReader, error) {
	m, err := Peek(bytes.NewReader(header))
	if err != nil {
		return nil, err
	}
	all := parts{
		io.NewSectionReader(bytes.NewReader(header), 0, int64(len(header))),
		io.NewSectionReader(kernel, 0, m.Files[0].Size),
		io.NewSectionReader(root, 0, m.Files[1].Size),
	}
	return io.NewSectionReader(all, 0, all[0].Size()+all[1].Size()+all[2].Size()), nil
}

// parts is the concatenation of its readers.
type parts []*io.SectionReader

func (all parts) ReadAt(b []byte, at int64) (read int, err error) {
	for _, p := range all {
		if at >= p.Size() {
			at -= p.Size()
			continue
		}
		want := int(min(int64(len(b)-read), p.Size()-at))
		n, err := p.ReadAt(b[read:read+want], at)
		if read, at = read+n, 0; n < want || read == len(b) {
			return read, err
		}
	}
	return read, io.EOF
}
