// Puts a distance between nodes: a proxy that holds all bytes for half a round trip each way.
package main

import (
	"io"
	"log"
	"net"
	"slices"
	"strings"
	"time"
)

// Reads of up to 32 KiB that may be on their way in one direction before the sender must wait.
const mostParcels = 8192

type parcel struct {
	content []byte
	sent    time.Time
}

// A wire takes bytes at once, so that its delay does not limit their rate.
type wire chan parcel

func (w wire) Write(content []byte) (int, error) {
	w <- parcel{slices.Clone(content), time.Now()}
	return len(content), nil
}

// relay runs until it is killed.
func relay() figures {
	entries, targets := strings.Split(*listen, ","), strings.Split(*bootstrap, ",")
	if *listen == "" || len(entries) != len(targets) {
		log.Fatal("relay needs an address in -listen for each in -addr")
	}
	together(len(entries), func(index int) {
		listener, err := net.Listen("tcp", entries[index])
		must("listening", err)
		for {
			near, err := listener.Accept()
			must("accepting a connection", err)
			go join(near, targets[index])
		}
	})
	return nil
}

func join(near net.Conn, target string) {
	defer near.Close()
	if far, err := net.Dial("tcp", target); err == nil {
		go carry(near, far)
		carry(far, near)
	}
}

// carry closes the receiver after the sender's last byte, which also ends the other direction.
func carry(sender, receiver net.Conn) {
	defer receiver.Close()
	underWay := make(wire, mostParcels)
	go func() {
		defer close(underWay)
		// A broken connection ends as a closed one does.
		_, _ = io.Copy(underWay, sender)
	}()
	for next := range underWay {
		time.Sleep(*roundTrip/2 - time.Since(next.sent))
		// The other direction notices a broken receiver.
		_, _ = receiver.Write(next.content)
	}
}
