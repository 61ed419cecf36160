// Two members of memberlist with a label, which exchange what serf never sends: a message over a stream, and version 0 of
// the encryption. A third one, which does not encrypt as they do, gets an error.
//
//	members plain|encrypted
package main

import (
	"io"
	"os"
	"time"

	"github.com/hashicorp/memberlist"
)

type layerAbove struct{}

func (layerAbove) NodeMeta(int) []byte             { return nil }
func (layerAbove) NotifyMsg([]byte)                {}
func (layerAbove) GetBroadcasts(int, int) [][]byte { return nil }
func (layerAbove) LocalState(bool) []byte          { return []byte("state") }
func (layerAbove) MergeRemoteState([]byte, bool)   {}

func start(name, address string, key []byte) *memberlist.Memberlist {
	config := memberlist.DefaultLocalConfig()
	config.Name, config.BindAddr, config.BindPort, config.AdvertisePort = name, address, 17946, 17946
	config.Label, config.SecretKey, config.Delegate, config.LogOutput = "here", key, layerAbove{}, io.Discard
	config.ProbeInterval = 300 * time.Millisecond
	if key != nil {
		config.ProtocolVersion = 1
	}
	list, err := memberlist.Create(config)
	if err != nil {
		panic(err)
	}
	return list
}

func main() {
	var key, otherKey []byte
	if os.Args[1] == "encrypted" {
		key = []byte("a key of 24 bytes, yes..")
	} else {
		otherKey = []byte("another 16 bytes")
	}
	start("n1", "127.0.77.1", key)
	two := start("n2", "127.0.77.2", key)
	two.Join([]string{"127.0.77.1:17946"})
	for _, node := range two.Members() {
		if node.Name == "n1" {
			two.SendBestEffort(node, []byte("a datagram"))
			two.SendReliable(node, []byte("a stream"))
		}
	}
	time.Sleep(time.Second)
	start("n3", "127.0.77.3", otherKey).Join([]string{"127.0.77.1:17946"})
}
