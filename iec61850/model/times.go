package model

// KeepTimes gives each status object the timestamp that it has in previous, unless its value or its quality has
// changed. So a caller can stamp every object with the present time, and t is still the time of the last change.
func (ied *IED) KeepTimes(previous *Model) {
	for _, d := range ied.Devices {
		domain := previous.root.Child(ied.Name + d.Inst)
		for _, n := range d.Nodes {
			status := domain.Child(n.Name()).Child(string(ST))
			for _, o := range n.Objects {
				o.keepTime(status.Child(o.Name))
			}
		}
	}
}

func (o Object) keepTime(old *Variable) {
	var t *Attribute
	for i, a := range o.Attributes {
		if a.FC != ST {
			continue
		}
		if was := old.Child(a.Name); was == nil || a.Name != "t" && !was.Value().Equal(a.Value) {
			return
		}
		if a.Name == "t" {
			t = &o.Attributes[i]
		}
	}
	if t != nil {
		t.Value = old.Child("t").Value()
	}
}
