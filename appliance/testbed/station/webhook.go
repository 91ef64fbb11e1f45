package station

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/frontend/webhook"
)

// WebhookServer is the receiver of a webhook.
type WebhookServer struct {
	// URL is the value for management.webhook.url.
	URL    string
	server *http.Server

	mu     sync.Mutex
	bodies []webhook.Body
}

// ListenWebhook starts a receiver at ADDRESS:PORT. It demands the bearer token, unless the token is empty.
func ListenWebhook(address string, certificate tls.Certificate, token string) (*WebhookServer, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	s := &WebhookServer{URL: "https://" + l.Addr().String() + "/alarms"}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /alarms", func(w http.ResponseWriter, r *http.Request) {
		var b webhook.Body
		if token != "" && r.Header.Get("Authorization") != "Bearer "+token {
			w.WriteHeader(http.StatusUnauthorized)
		} else if err := json.NewDecoder(r.Body).Decode(&b); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		} else {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.bodies = append(s.bodies, b)
		}
	})
	s.server = &http.Server{Handler: mux, ReadTimeout: time.Minute,
		ErrorLog: log.New(io.Discard, "", 0), // a host may lose its power during a handshake
	}
	// Serve returns only after Close.
	go s.server.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{certificate}}))
	return s, nil
}

// Bodies returns the requests so far.
func (s *WebhookServer) Bodies() []webhook.Body {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.bodies)
}

// AlarmChanges returns the changes of alarms that a host has posted, each as "STATE ID SUBJECT".
func (s *WebhookServer) AlarmChanges(host string) (changes []string) {
	for _, b := range s.Bodies() {
		if b.Host == host && b.Alarm != nil {
			changes = append(changes, fmt.Sprintf("%s %s %s", b.Event, b.Alarm.ID, b.Alarm.Subject))
		}
	}
	return changes
}

// Close closes the port and all connections.
func (s *WebhookServer) Close() error { return s.server.Close() }
