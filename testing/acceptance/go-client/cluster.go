// A cluster of three servers and a client agent, asked at any of them. These stories run only there: see PLACE in
// ../server.py, which names the agents after their places.

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
)

var clusterStories = []story{
	{"cluster-members", clusterMembers},
	{"cluster-join-and-force-leave", clusterJoinAndForceLeave},
	{"cluster-consistency", clusterConsistency},
	{"cluster-raft", clusterRaft},
	{"cluster-leader-transfer", clusterLeaderTransfer},
	{"cluster-autopilot", clusterAutopilot},
	{"cluster-coordinates", clusterCoordinates},
	{"cluster-keyring", clusterKeyring},
}

// elsewhere names the stories that don't fit what is asked: a cluster, or a server of its own.
var elsewhere = func() []string {
	if os.Getenv("PLACE") != "" {
		return []string{"server-identity", "kv-consistency"}
	}
	names := []string{}
	for _, story := range clusterStories {
		names = append(names, story.name)
	}
	return names
}()

// servers returns the servers that vote, by name.
func (t *tester) servers() map[string]*api.RaftServer {
	configuration, err := t.client.Operator().RaftGetConfiguration(nil)
	t.must(err)
	voters := map[string]*api.RaftServer{}
	for _, server := range configuration.Servers {
		if server.Voter {
			voters[server.Node] = server
		}
	}
	return voters
}

func clusterMembers(t *tester) {
	members, err := t.client.Agent().MembersOpts(api.MembersOpts{Segment: api.AllSegments})
	t.must(err)
	t.equal(len(members), 4)
	clients := 0
	for _, member := range members {
		t.equal(member.Status, 1) // serf's number for alive
		if member.Tags["role"] == "node" {
			clients++
		}
	}
	t.equal(clients, 1)
	servers := t.servers()
	t.equal(len(servers), 3)
	peers, err := t.client.Status().Peers()
	t.must(err)
	leader, err := t.client.Status().Leader()
	t.must(err)
	for _, server := range servers {
		t.holds(slices.Contains(peers, server.Address), "%s among the peers %v", server.Address, peers)
		t.equal(server.Leader, server.Address == leader)
	}
}

func clusterJoinAndForceLeave(t *tester) {
	agent := t.client.Agent()
	members, err := agent.Members(false)
	t.must(err)
	for _, member := range members {
		t.must(agent.Join(fmt.Sprintf("%s:%d", member.Addr, member.Port), false))
	}
	t.holds(agent.Join("127.0.0.1:1", false) != nil, "nobody to answer at port 1")
	err = agent.ForceLeave(t.name)
	t.holds(err != nil && strings.Contains(err.Error(), t.name), "no member of that name, not %v", err)
}

// What one agent has written, every kind of read returns.
func clusterConsistency(t *tester) {
	t.put(t.name, "one")
	for _, options := range []api.QueryOptions{{}, {RequireConsistent: true}} {
		pair, meta, err := t.client.KV().Get(t.name, &options)
		t.must(err)
		t.equal(string(pair.Value), "one")
		t.holds(meta.KnownLeader, "a known leader")
	}
	pair, _, err := t.client.KV().Get(t.name, nil)
	t.must(err)
	stale := &api.QueryOptions{AllowStale: true, WaitIndex: pair.ModifyIndex - 1, WaitTime: answerTimeMax}
	pair, meta, err := t.client.KV().Get(t.name, stale)
	t.must(err)
	t.equal(string(pair.Value), "one")
	t.holds(meta.LastContact < answerTimeMax, "a recent contact with the leader, not %v ago", meta.LastContact)
}

func clusterRaft(t *tester) {
	operator := t.client.Operator()
	err := operator.RaftRemovePeerByAddress("127.0.0.1:1", nil)
	t.holds(err != nil && strings.Contains(err.Error(), "127.0.0.1:1"), "no peer at that address, not %v", err)
	id := "5f2b6a54-0000-4000-8000-000000000000"
	err = operator.RaftRemovePeerByID(id, nil)
	t.holds(err != nil && strings.Contains(err.Error(), id), "no peer of that id, not %v", err)
	t.equal(len(t.servers()), 3)
}

func clusterLeaderTransfer(t *tester) {
	for name, server := range t.servers() {
		if server.Leader {
			continue
		}
		result, err := t.client.Operator().RaftLeaderTransfer(server.ID, nil)
		t.must(err)
		t.holds(result.Success, "a transfer")
		t.put(t.name, name)
		t.eventually("the new leader is known", func() bool { return t.servers()[name].Leader })
	}
}

func clusterAutopilot(t *tester) {
	operator := t.client.Operator()
	before, err := operator.AutopilotGetConfiguration(nil)
	t.must(err)
	changed := *before
	changed.MaxTrailingLogs++
	done, err := operator.AutopilotCASConfiguration(&changed, nil)
	t.must(err)
	t.holds(done, "the configuration to be swapped")
	done, err = operator.AutopilotCASConfiguration(&changed, nil)
	t.must(err)
	t.holds(!done, "an old index to be refused")
	t.must(operator.AutopilotSetConfiguration(before, nil))
	// It answers 429 while any server is unhealthy, which the client returns as an error.
	t.eventually("all servers are healthy", func() bool {
		health, err := operator.AutopilotServerHealth(nil)
		return err == nil && health.Healthy && len(health.Servers) == 3 && health.FailureTolerance == 1
	})
	state, err := operator.AutopilotState(nil)
	t.must(err)
	t.equal([]any{len(state.Servers), len(state.Voters), state.FailureTolerance}, []any{3, 3, 1})
	t.holds(state.Servers[state.Leader].Status == api.AutopilotServerLeader, "the leader to be marked as such")
}

func clusterCoordinates(t *tester) {
	coordinate := t.client.Coordinate()
	t.eventually("every agent has its coordinate", func() bool {
		nodes, _, err := coordinate.Nodes(nil)
		t.must(err)
		return len(nodes) == 4
	})
	areas, err := coordinate.Datacenters()
	t.must(err)
	for _, area := range areas { // Consul has none without a port for other datacenters.
		t.equal(len(area.Coordinates), 3)
	}
}

func clusterKeyring(t *tester) {
	_, err := t.client.Operator().KeyringList(nil)
	t.holds(err != nil && strings.Contains(err.Error(), "encrypt"), "no encryption, not %v", err)
}
