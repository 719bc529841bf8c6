// Tests the proxy against a server that echoes.
package main

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestBytesReturnInOrderAfterOneRoundTripForAll(t *testing.T) {
	const text = "each letter travels by itself, and none waits for the one before"
	*roundTrip = 200 * time.Millisecond
	server, err := net.Listen("tcp", "127.0.0.1:0")
	must("listening", err)
	defer server.Close()
	go func() {
		caller, err := server.Accept()
		must("accepting", err)
		defer caller.Close()
		_, err = io.CopyN(caller, caller, int64(len(text)))
		must("echoing", err)
	}()
	client, near := net.Pipe()
	go join(near, server.Addr().String())
	began := time.Now()
	must("setting a deadline", client.SetDeadline(began.Add(20**roundTrip)))
	for _, letter := range []byte(text) {
		_, err := client.Write([]byte{letter})
		must("writing", err)
	}
	echo, err := io.ReadAll(client)
	if took := time.Since(began); err != nil || string(echo) != text || took < *roundTrip {
		t.Fatalf("got %q after %v, with the error %v", echo, took, err)
	}
}
