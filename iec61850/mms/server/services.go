package server

import (
	"slices"
	"strings"
	"time"

	"bumpless/iec61850/ber"
	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/model"
)

// maxWritten limits the encoding of a written value, in bytes. No writable variable is larger, and decoding takes up to
// 100 times as much memory.
const maxWritten = 1024

// handle returns the PDUs that answer a client's PDU.
func (c *conn) handle(pdu []byte) [][]byte {
	c.active = time.Now()
	r, reject := mms.Decode(pdu)
	if reject != nil {
		return [][]byte{reject}
	}
	s := c.server
	var before [][]byte
	var response []byte
	switch service := r.Service.(type) {
	case mms.Rejection:
		return nil
	case mms.Conclude:
		s.release(c)
		c.concluded, response = true, mms.Concluded()
	case mms.Cancel:
		response = r.NotCancelled() // each request is answered before the next is read
	case mms.Status:
		response = r.Operational()
	case mms.Identify:
		response = r.Identity(s.model.IED.Vendor, s.model.IED.Product, s.model.IED.Revision)
	case mms.GetNameList:
		response = s.nameList(r, service, c.maxPDU)
	case mms.GetAttributes:
		response = s.attributes(r, service.Variable)
	case mms.GetListAttributes:
		response = r.Fail(mms.NoSuchObject)
		if members, ok := s.dataSet(service.Name); ok {
			response = r.Members(members)
		}
	case mms.Read:
		response = s.read(r, service, c.maxPDU)
	case mms.Write:
		before, response = c.writeVariables(r, service)
	}
	if len(response) > c.maxPDU {
		response = r.Fail(mms.TooLarge)
	}
	return append(before, response)
}

func (s *Server) nameList(r mms.Request, g mms.GetNameList, maxPDU int) []byte {
	var names []string
	switch {
	case g.Scope == mms.Domain && s.names[g.Domain] == nil:
		return r.Fail(mms.NoSuchObject)
	case g.Scope == mms.VMD && g.Class == mms.Domains:
		names = s.model.Domains()
	case g.Scope == mms.Domain && g.Class == mms.Variables:
		names = s.names[g.Domain]
	case g.Scope == mms.Domain && g.Class == mms.VariableLists:
		names = s.model.DataSetNames(g.Domain)
	}
	first, found := slices.BinarySearch(names, g.After)
	if found {
		first++
	}
	return r.Names(names[first:], maxPDU)
}

func (s *Server) attributes(r mms.Request, v mms.Variable) []byte {
	if v.Unsupported {
		return r.Fail(mms.ObjectUnsupported)
	}
	found, ok := s.lookup(refOf(v.Name))
	if !ok {
		return r.Fail(mms.NoSuchObject)
	}
	return r.Type(found.typ)
}

// refOf returns a name as the model writes it. A name of another scope has no domain, and so matches nothing.
func refOf(n mms.Name) model.Ref { return model.Ref{Domain: n.Domain, Item: n.Item} }

func nameOf(ref model.Ref) mms.Name {
	return mms.Name{Scope: mms.Domain, Domain: ref.Domain, Item: ref.Item}
}

func (s *Server) dataSet(name mms.Name) (members []mms.Name, ok bool) {
	refs, ok := s.model.DataSet(refOf(name))
	for _, ref := range refs {
		members = append(members, nameOf(ref))
	}
	return members, ok
}

// variables returns the variables of an access. ok is false if it names a data set that does not exist.
func (s *Server) variables(a mms.Access) (all []mms.Variable, ok bool) {
	if a.List == nil {
		return a.Variables, true
	}
	members, ok := s.dataSet(*a.List)
	for _, name := range members {
		all = append(all, mms.Variable{Name: name})
	}
	return all, ok
}

func (s *Server) read(r mms.Request, read mms.Read, maxPDU int) []byte {
	all, ok := s.variables(read.Access)
	if !ok {
		return r.Fail(mms.NoSuchObject)
	}
	var results []byte
	for _, v := range all {
		if read.List == nil { // a data set is short, and its values must be of one instant
			s.turn.yield()
		}
		if results = s.appendResult(results, v); len(results) > maxPDU {
			return r.Fail(mms.TooLarge)
		}
	}
	return r.Values(read, results)
}

func (s *Server) appendResult(results []byte, v mms.Variable) []byte {
	if v.Unsupported {
		return mms.AccessUnsupported.Append(results)
	}
	ref, rest := descend(v)
	found, ok := s.lookup(ref)
	if !ok {
		return mms.NonExistent.Append(results)
	}
	value, ok := found.selected(rest)
	if !ok {
		return mms.NonExistent.Append(results)
	}
	return mms.AppendValue(results, value)
}

// descend follows an alternate access as long as it selects a single component. It returns the name of that component
// and the remaining selections.
func descend(v mms.Variable) (model.Ref, []mms.Selection) {
	ref, rest := refOf(v.Name), v.Select
	for ; len(rest) == 1; rest = rest[0].Inner {
		ref.Item += "$" + rest[0].Component
	}
	return ref, rest
}

// writeVariables returns the response to a write, and the reports of refused commands that must precede it.
func (c *conn) writeVariables(r mms.Request, w mms.Write) (before [][]byte, response []byte) {
	all, ok := c.server.variables(w.Access)
	if !ok {
		return nil, r.Fail(mms.NoSuchObject)
	}
	if len(all) != len(w.Values) {
		return nil, r.RejectArgument()
	}
	var results []byte
	for i, v := range all {
		if c.server.turn.yield(); c.closed() {
			break
		}
		result, refusal := c.writeVariable(v, w.Values[i])
		if results = result.Append(results); refusal != nil && len(refusal) <= c.maxPDU {
			before = append(before, refusal)
		}
	}
	// An interrogation starts at the end, because some clients write GI before RptEna.
	for _, b := range c.server.blocks {
		if b.owner == c {
			b.interrogate()
		}
	}
	return before, r.Written(results)
}

func (c *conn) writeVariable(v mms.Variable, encoded ber.Element) (result mms.AccessError, refusal []byte) {
	s := c.server
	ref, rest := descend(v)
	if v.Unsupported || len(rest) > 0 {
		return mms.AccessUnsupported, nil
	}
	found, ok := s.lookup(ref)
	if !ok {
		return mms.NonExistent, nil
	}
	// Only the attributes of a report control block and the services of a control are writable: LN$FC$object$name.
	path := strings.Split(ref.Item, "$")
	if len(path) != 4 {
		return mms.AccessDenied, nil
	}
	object := model.Ref{Domain: ref.Domain, Item: strings.Join(path[:3], "$")}
	b := s.block(object)
	if b == nil && path[1] != string(model.CO) {
		return mms.AccessDenied, nil
	}
	if len(encoded.Value) > maxWritten {
		return mms.TypeInconsistent, nil
	}
	value, err := data.Decode(encoded)
	if n := len(found.typ.Components); path[3] == "Cancel" && len(value.Elements) == n+1 {
		value.Elements = value.Elements[:n] // the client has included Check, as in Oper
	}
	if err != nil || !conform(found.typ, &value) {
		return mms.TypeInconsistent, nil
	}
	if found.typ.Check(value) != nil {
		return mms.ValueInvalid, nil
	}
	if b != nil {
		return b.write(c, path[3], value), nil
	}
	return c.command(object, path[3], variable{found.typ, value})
}

// conform reports whether v has the shape of type t. It repairs harmless deviations: a bit string of another length,
// and a signed integer in place of an unsigned integer or the reverse.
func conform(t data.Type, v *data.Value) bool {
	switch {
	case t.Kind == data.Unsigned && v.Kind == data.Integer && v.Int >= 0:
		*v = data.NewUint(uint64(v.Int))
	case t.Kind == data.Integer && v.Kind == data.Unsigned && int64(v.Uint) >= 0:
		*v = data.NewInt(int64(v.Uint))
	case t.Kind == data.BitString && v.Kind == data.BitString:
		length := max(t.Size, -t.Size)
		var set []int
		for i := range length {
			if v.Bit(i) {
				set = append(set, i)
			}
		}
		*v = data.NewBits(length, set...)
	}
	if v.Kind != t.Kind || len(v.Elements) != len(t.Components) {
		return false
	}
	for i, c := range t.Components {
		if !conform(c.Type, &v.Elements[i]) {
			return false
		}
	}
	return true
}
