package raftlog

import "crypto/tls"

// verifyAgain repeats the verification of the peer's certificate after the greeting. Reconnect ends only connections
// that have had their greeting, so a peer could otherwise outlast its revocation by delaying the greeting.
func (s *stream) verifyAgain(conn *tls.Conn, incoming bool) (err error) {
	config := s.config
	if incoming && config.GetConfigForClient != nil {
		if config, err = config.GetConfigForClient(&tls.ClientHelloInfo{}); err != nil {
			return err
		}
	}
	if config == nil || config.VerifyConnection == nil {
		return nil
	}
	return config.VerifyConnection(conn.ConnectionState())
}
