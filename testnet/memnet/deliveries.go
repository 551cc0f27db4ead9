package memnet

import (
	"fmt"
	"hash/crc32"
	"os"
	"sync"
)

// deliveries is the file that OPENCLAW_DELIVERIES names, or nil. It gets a line for each delivery
// of all networks of the process, so that two runs of a seed can be compared.
var deliveries = sync.OnceValue(func() *os.File {
	name := os.Getenv("OPENCLAW_DELIVERIES")
	if name == "" {
		return nil
	}
	file, err := os.Create(name)
	if err != nil {
		panic(fmt.Errorf("memnet: OPENCLAW_DELIVERIES: %w", err))
	}
	return file
})

// record adds a delivery to the file of deliveries; n.mu is held.
func (n *Network) record(protocol string, way pair, body []byte) {
	if file := deliveries(); file != nil {
		fmt.Fprintf(file, "%v %s %s > %s, %d bytes, CRC %08x\n", n.now(), protocol, way.from, way.to, len(body), crc32.ChecksumIEEE(body))
	}
}
