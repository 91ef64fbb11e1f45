package evidence

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"bumpless/migrate/link"
)

// Checked is a record together with the result of verifying it. Verify recomputes the verdict.
type Checked struct {
	Record
	SignedBy []string `json:"signed_by"`
	// Problem explains why the record is not valid evidence, such as a bad signature. It is empty for a valid record,
	// even if the record documents a failed test.
	Problem string `json:"problem,omitempty"`
}

// Report is the result of Verify.
type Report struct {
	Records []Checked `json:"records"` // oldest first
	// Missing describes the gaps in the chains. Records older than the first one supplied do not count as missing,
	// because a full store deletes its oldest records.
	Missing []string `json:"missing"`
	// RevocationsChecked is false if signatures of revoked certificates may have been accepted.
	RevocationsChecked bool `json:"revocations_checked"`
}

// Sound reports whether all records are valid evidence and none is missing.
func (r Report) Sound() bool {
	return len(r.Missing) == 0 && !slices.ContainsFunc(r.Records, func(c Checked) bool { return c.Problem != "" })
}

// requiredSigners is the number of signatures that a record needs: the writer's and a second host's.
const requiredSigners = 2

// Voids reports whether a revocation makes a signature worthless that the certificate with the given serial number made
// at the Unix time atMs.
type Voids func(serial string, atMs int64) bool

// Verify checks the signatures, the verdicts and the hash chains of the envelopes. It works offline and needs only
// the site's CA. voids is nil if the site's revocations are not known.
func Verify(list []Envelope, authority *x509.CertPool, voids Voids) (Report, error) {
	report := Report{Records: []Checked{}, Missing: []string{}, RevocationsChecked: voids != nil}
	digests, envelopes := map[string]string{}, map[string]Envelope{}
	for i, e := range list {
		r, err := e.Record()
		if err != nil {
			return report, fmt.Errorf("record %d of the input: %w", i+1, err)
		}
		digest := e.Digest()
		if known, twice := digests[r.ID]; twice && known == digest {
			continue // an identical duplicate, for example from a second file
		} else if twice {
			report.Records = append(report.Records, Checked{
				Record:  r.Evaluate(),
				Problem: "another record has the same ID but different content",
			})
			continue
		}
		digests[r.ID], envelopes[r.ID] = digest, e
		report.Records = append(report.Records, inspect(e, r, authority, voids))
	}
	for i, c := range report.Records {
		report.Records[i].Problem = cmp.Or(c.Problem, c.Misquotation(func(id string) (Envelope, bool) {
			e, found := envelopes[id]
			return e, found
		}))
	}
	slices.SortStableFunc(report.Records, func(a, b Checked) int { return cmp.Compare(a.EndedMs, b.EndedMs) })
	report.Missing = append(report.Missing, chainGaps(report.Records, digests)...)
	return report, nil
}

func inspect(e Envelope, r Record, authority *x509.CertPool, voids Voids) Checked {
	c := Checked{Record: r.Evaluate()}
	valid, revoked := e.withoutVoid(voids, r.EndedMs)
	var err error
	c.SignedBy, err = valid.Signers(authority)
	switch {
	case err != nil:
		c.Problem = err.Error()
	case !slices.Contains(c.SignedBy, r.Writer):
		c.Problem = "host " + r.Writer + ", which wrote it, has not signed it"
	case len(c.SignedBy) < requiredSigners:
		c.Problem = "only host " + r.Writer + " has signed it: no second host has seen it"
	default:
		c.Problem = cmp.Or(r.Contradiction(), unsignedLimit(r, c.SignedBy))
	}
	if c.Problem != "" && len(revoked) > 0 {
		c.Problem = fmt.Sprintf("the certificate of host %s is revoked; without its signature, %s",
			strings.Join(revoked, " and "), c.Problem)
	}
	return c
}

// withoutVoid returns the envelope without the signatures that voids rejects, and the names in their certificates.
func (e Envelope) withoutVoid(voids Voids, atMs int64) (_ Envelope, revoked []string) {
	e.Signatures = slices.DeleteFunc(slices.Clone(e.Signatures), func(s Signature) bool {
		c, err := x509.ParseCertificate(s.Certificate) // the signer chooses KeyID freely; Signers reports err
		if err != nil || voids == nil || !voids(link.SerialOf(c), atMs) {
			return false
		}
		revoked = append(revoked, fmt.Sprintf("%.64q", c.Subject.CommonName))
		return true
	})
	return e, revoked
}

// unsignedLimit checks that every host whose measurement decides a pass criterion has signed the record. It describes
// the first violation, or returns "".
func unsignedLimit(r Record, signedBy []string) string {
	for _, l := range r.Limits {
		if l.By != "" && !slices.Contains(signedBy, l.By) {
			return fmt.Sprintf("host %s, which measured %s of guest %s, has not signed it", l.By, l.Metric, l.Guest)
		}
	}
	return ""
}

// chainGaps describes the missing and replaced records in each chain.
func chainGaps(list []Checked, digests map[string]string) (missing []string) {
	chains := map[string]map[int]Record{}
	for _, c := range list {
		if chains[c.Chain] == nil {
			chains[c.Chain] = map[int]Record{}
		}
		chains[c.Chain][c.Number] = c.Record
	}
	for _, chain := range slices.Sorted(maps.Keys(chains)) {
		numbers := slices.Sorted(maps.Keys(chains[chain]))
		for i, n := range numbers[1:] {
			before := numbers[i]
			switch {
			case n == before+2:
				missing = append(missing, "record "+idOf(chain, before+1)+" is missing")
			case n > before+1:
				missing = append(missing,
					fmt.Sprintf("records %s to %s are missing", idOf(chain, before+1), idOf(chain, n-1)))
			case chains[chain][n].Previous != digests[idOf(chain, before)]:
				missing = append(missing,
					fmt.Sprintf("record %s does not follow %s: one of them was replaced", idOf(chain, n),
						idOf(chain, before)))
			}
		}
	}
	return missing
}

// maxReported is the maximum number of envelopes that Read accepts.
const maxEnvelopes = 100_000

// Read decodes a stream of envelopes in the format of `bumpless history export`.
func Read(in io.Reader) (list []Envelope, err error) {
	one := &limitedReader{in: in}
	d := json.NewDecoder(one)
	for {
		var e Envelope
		one.left = maxFile // in addition to what the decoder has already buffered
		err := d.Decode(&e)
		switch {
		case errors.Is(err, io.EOF):
			return list, nil
		case err != nil:
			return list, fmt.Errorf("record %d: %w", len(list)+1, err)
		case len(list) == maxEnvelopes:
			return list, fmt.Errorf("more than %d records", maxEnvelopes)
		}
		list = append(list, e)
	}
}

// limitedReader limits the bytes read for one envelope, because the JSON decoder buffers the entire value in memory.
type limitedReader struct {
	in   io.Reader
	left int
}

func (b *limitedReader) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, fmt.Errorf("more than %d bytes", maxFile)
	}
	n, err := b.in.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

// Summary returns a one-line description of the record, with its verdict.
func (r Record) Summary() string {
	if r.Verdict == "" {
		return r.Text
	}
	return r.Text + ": " + r.Conclusion()
}
