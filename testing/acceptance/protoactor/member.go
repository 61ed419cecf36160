// A member of a Proto.Actor cluster, with the module's own consul provider and gossip.

package main

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/clusterproviders/consul"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"
	"github.com/hashicorp/consul/api"
)

func startMember(port int, agent, name string) *node {
	system := newSystem(slog.LevelInfo)
	provider := must(consul.NewWithConfig(&api.Config{Address: agent}))
	kinds := cluster.WithKinds(cluster.NewKind("go-echo", echoProps))
	config := cluster.Configure(name, provider, disthash.New(), remote.Configure(host, port), kinds)
	// The default of half a second runs out when the machine stalls.
	config.GossipRequestTimeout = 5 * time.Second
	member := cluster.New(system, config)
	member.StartMember()
	n := newNode(system, member.Remote)
	n.cluster = member
	return n
}

// members is the topology: "address=kind,kind" for each member.
func (n *node) members() string {
	members := []string{}
	for _, member := range n.cluster.MemberList.Members().Members() {
		members = append(members, member.Address()+"="+strings.Join(member.Kinds, ","))
	}
	return strings.Join(members, " ")
}

// gossip sends what the member's gossip sends by itself, and names the type of the answer.
func (n *node) gossip(address string) (string, error) {
	request := &cluster.GossipRequest{FromMemberId: n.system.ID, State: &cluster.GossipState{}}
	target := actor.NewPID(address, cluster.DefaultGossipActorName)
	answer, err := n.system.Root.RequestFuture(target, request, timeout).Result()
	return fmt.Sprintf("%T", answer), err
}
