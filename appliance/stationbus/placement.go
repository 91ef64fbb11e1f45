//go:build linux

package stationbus

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/iec61850/ether"
	"bumpless/migrate/link"
)

// A placement frame carries an agent.Placement to a host that may be reachable only over the station bus. It is a
// broadcast with the VLAN tag of the guest's frames. The payload is placementMagic and three fields, each after its
// length (2 bytes, big endian):
//
//	placement    JSON
//	certificate  the sending host's certificate, DER
//	signature    ECDSA (ASN.1) of the SHA-256 digest of placementMagic and the placement
const (
	placementEtherType = 0x88b5 // IEEE Std 802, local experimental EtherType 1
	placementMagic     = "bumpless placement 1\n"
)

const (
	placementInterval = 500 * time.Millisecond
	// maxPlacementChecks limits the frames that are verified in one placementInterval, because anybody can send them.
	maxPlacementChecks = 64
)

// Arbiter ends a split brain. While a local guest's frames also arrive from the station bus, it broadcasts this host's
// placement of the guest, and passes the placements of other hosts to the agent. At all other times it has no socket.
type Arbiter struct {
	Log      *slog.Logger
	Presence *Presence
	// TLS is this host's configuration for connections to other hosts. It provides the key, and verifies certificates.
	TLS       *tls.Config
	Placement func(guest string) agent.Placement
	Post      func(context.Context, agent.Event)
}

// Run runs the Arbiter until ctx ends.
func (a Arbiter) Run(ctx context.Context) error {
	for clock.Tick(ctx, placementInterval) {
		if len(a.Presence.runTwice()) > 0 {
			if err := a.exchange(ctx); err != nil {
				return fmt.Errorf("exchange placements on the station bus: %w", err)
			}
		}
	}
	return nil
}

// exchange sends and receives placements for as long as a guest sends from two places.
func (a Arbiter) exchange(ctx context.Context) error {
	self, _ := a.Presence.config.Current().Host(a.Presence.host) // the daemon's own host is always configured
	uplink, err := bridge.ForwardingUplink(self.BusBridge)
	if err != nil {
		return err
	}
	conn, err := ether.Open(uplink, placementEtherType)
	if err != nil {
		return err
	}
	defer conn.Close()
	for twice := a.Presence.runTwice(); len(twice) > 0 && ctx.Err() == nil; twice = a.Presence.runTwice() {
		for guest, vlan := range twice {
			payload, err := signPlacement(a.Placement(guest), link.OwnPair(a.TLS))
			if err != nil {
				return err
			}
			err = conn.Send(ether.Frame{
				Dst:       ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
				Src:       conn.Address(),
				VLAN:      vlan,
				EtherType: placementEtherType,
				Payload:   payload,
			})
			if err != nil {
				return err
			}
		}
		if err := a.receive(ctx, conn, twice); err != nil {
			return err
		}
	}
	return nil
}

// receive passes the valid placements of the given guests to the agent, for one placementInterval.
func (a Arbiter) receive(ctx context.Context, conn *ether.Conn, guests map[string]ether.VLAN) error {
	until := time.Now().Add(placementInterval)
	defer func() { clock.Pause(ctx, time.Until(until)) }()
	for range maxPlacementChecks {
		f, err := conn.Receive(until)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		} else if err != nil {
			return err
		}
		p, err := verifyPlacement(f.Payload, a.trust)
		if err != nil {
			a.Log.Debug("ignoring a placement frame", "from", f.Src, "error", err)
		} else if _, wanted := guests[p.Guest]; wanted {
			a.Post(ctx, agent.PlacementReceived{Placement: p})
		}
	}
	return nil
}

// trust returns an error unless the certificate belongs to a server of this site.
func (a Arbiter) trust(c *x509.Certificate) error {
	name := c.Subject.CommonName
	if h, _ := a.Presence.config.Current().Host(name); h.Role != config.Server {
		return fmt.Errorf("%.64q is not a server of this site", name)
	}
	return a.TLS.VerifyConnection(tls.ConnectionState{ServerName: name, PeerCertificates: []*x509.Certificate{c}})
}

func placementDigest(text []byte) []byte {
	digest := sha256.Sum256(append([]byte(placementMagic), text...))
	return digest[:]
}

// signPlacement returns the payload of a placement frame.
func signPlacement(p agent.Placement, own tls.Certificate) ([]byte, error) {
	key, ok := own.PrivateKey.(crypto.Signer)
	if !ok || len(own.Certificate) == 0 {
		return nil, errors.New("this host has no key to sign with")
	}
	text, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	signature, err := key.Sign(rand.Reader, placementDigest(text), crypto.SHA256)
	if err != nil {
		return nil, err
	}
	payload := []byte(placementMagic)
	for _, field := range [][]byte{text, own.Certificate[0], signature} {
		payload = append(binary.BigEndian.AppendUint16(payload, uint16(len(field))), field...)
	}
	return payload, nil
}

// verifyPlacement returns the placement in the payload of a placement frame, if a trusted host has signed it. It
// ignores bytes after the signature, such as a PRP trailer.
func verifyPlacement(payload []byte, trust func(*x509.Certificate) error) (p agent.Placement, _ error) {
	if len(payload) < len(placementMagic) || string(payload[:len(placementMagic)]) != placementMagic {
		return p, errors.New("it has another format")
	}
	rest := payload[len(placementMagic):]
	var fields [3][]byte
	for i := range fields {
		if len(rest) < 2 || len(rest)-2 < int(binary.BigEndian.Uint16(rest)) {
			return p, errors.New("it is truncated")
		}
		end := 2 + int(binary.BigEndian.Uint16(rest))
		fields[i], rest = rest[2:end], rest[end:]
	}
	text, signature := fields[0], fields[2]
	certificate, err := x509.ParseCertificate(fields[1])
	if err != nil {
		return p, err
	}
	if err := trust(certificate); err != nil {
		return p, err
	}
	if key, ok := certificate.PublicKey.(*ecdsa.PublicKey); !ok ||
		!ecdsa.VerifyASN1(key, placementDigest(text), signature) {
		return p, errors.New("its signature is invalid")
	}
	err = json.Unmarshal(text, &p)
	return p, err
}
