// Three secured datacenters, started by federated.py. The client of a story asks a client agent of dc1.

package main

import (
	"bytes"
	"encoding/base64"
	"io"
	"log"
	"os"
	"slices"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
	"github.com/hashicorp/go-hclog"
)

// wanStories end with the one in which dc3 leaves.
var wanStories = []story{
	{"wan-members", wanMembers},
	{"wan-keys", wanKeys},
	{"wan-lock", wanLock},
	{"wan-watch-with-translation", wanWatchWithTranslation},
	{"wan-query-failover", wanQueryFailover},
	{"wan-event", wanEvent},
	{"wan-operator", wanOperator},
	{"wan-keyring", wanKeyring},
	{"wan-acl-replication", wanACLReplication},
	{"wan-local-token", wanLocalToken},
	{"wan-coordinates", wanCoordinates},
	{"wan-snapshot", wanSnapshot},
	{"wan-leave", wanLeave},
}

var (
	fromDC2 = &api.QueryOptions{Datacenter: "dc2"}
	toDC2   = &api.WriteOptions{Datacenter: "dc2"}
)

// federate joins the datacenters and starts replication, as an operator would.
func federate() {
	steps := func(t *tester) {
		for _, server := range []string{"s2", "s3"} {
			t.must(t.at("s1").Agent().Join(os.Getenv("WAN_ADDR_"+server), true))
			secondary := t.at(server)
			t.eventually(server+" accepts the primary's token", func() bool {
				_, err := secondary.Agent().UpdateReplicationACLToken(os.Getenv(api.HTTPTokenEnvName), nil)
				return err == nil
			})
			t.eventually(server+" replicates", func() bool {
				status := answer(secondary.ACL().Replication(nil))(t)
				return status.ReplicatedIndex > 0 && status.ReplicatedTokenIndex > 0
			})
		}
	}
	if problem := run(story{"federate", steps}); problem != "" {
		log.Fatal(problem)
	}
}

// at returns a client of this server.
func (t *tester) at(server string) *api.Client {
	return t.configured(api.Config{Address: os.Getenv("HTTP_ADDR_" + server)})
}

// configured returns a client that takes its other settings from the environment.
func (t *tester) configured(config api.Config) *api.Client {
	client, err := api.NewClient(&config)
	t.must(err)
	return client
}

// registerIn gives a datacenter an instance of the story's service.
func (t *tester) registerIn(datacenter string) {
	t.done(t.client.Catalog().Register(&api.CatalogRegistration{
		Datacenter: datacenter, Node: t.name, Address: "10.0.0.1", TaggedAddresses: map[string]string{"wan": "198.51.100.1"},
		Service: &api.AgentService{Service: t.name},
	}, nil))
}

func (t *tester) wanMemberNames() []string {
	members, err := t.at("s1").Agent().MembersOpts(api.MembersOpts{WAN: true})
	t.must(err)
	names := []string{}
	for _, member := range members {
		t.holds(member.IsConsulServer(), "%s to be a server", member.Name)
		names = append(names, member.Name)
	}
	slices.Sort(names)
	return names
}

func wanMembers(t *tester) {
	t.equal(t.wanMemberNames(), []string{"s1.dc1", "s2.dc2", "s3.dc3"})
	names, err := t.client.Catalog().Datacenters()
	t.must(err)
	slices.Sort(names[1:])
	t.equal(names, []string{"dc1", "dc2", "dc3"})
	members, err := t.client.Agent().Members(true)
	t.must(err)
	t.equal(len(members), 0)
	t.refused(t.client.Agent().Join(os.Getenv("WAN_ADDR_s2"), true), 500, "Must be a server")
}

func wanKeys(t *tester) {
	remote := t.configured(api.Config{Datacenter: "dc2"})
	t.done(remote.KV().Put(&api.KVPair{Key: t.name, Value: []byte("one")}, nil))
	t.holds(answer(t.client.KV().Get(t.name, nil))(t) == nil, "no key in dc1")
	pair := answer(t.client.KV().Get(t.name, fromDC2))(t)
	t.equal(pair, answer(t.at("s2").KV().Get(t.name, nil))(t))
	swap := api.TxnOps{{KV: &api.KVTxnOp{Verb: api.KVCAS, Key: t.name, Value: []byte("two"), Index: pair.ModifyIndex}}}
	for _, expected := range []bool{true, false} {
		isApplied, _, _, err := remote.Txn().Txn(swap, nil)
		t.must(err)
		t.equal(isApplied, expected)
	}
	t.equal(string(answer(remote.KV().Get(t.name, &api.QueryOptions{WaitIndex: pair.ModifyIndex}))(t).Value), "two")
}

func wanLock(t *tester) {
	remote := t.configured(api.Config{Address: os.Getenv("HTTP_ADDR_s1"), Datacenter: "dc2"})
	lock, err := remote.LockOpts(&api.LockOptions{Key: t.name, SessionOpts: &api.SessionEntry{Node: "s2", TTL: "15s"}})
	t.must(err)
	lost, err := lock.Lock(nil)
	t.must(err)
	session := answer(t.at("s2").KV().Get(t.name, nil))(t).Session
	t.equal(answer(t.client.Session().Renew(session, toDC2))(t).Node, "s2")
	t.holds(quiet(lost), "the lock to be held")
	t.done(t.at("s2").Session().Destroy(session, nil))
	within(t, lost, "the loss of the lock")
}

func wanWatchWithTranslation(t *tester) {
	plan, err := watch.Parse(map[string]any{"type": "service", "service": t.name, "datacenter": "dc2"})
	t.must(err)
	seen := make(chan []*api.ServiceEntry, 2)
	plan.Handler = func(_ uint64, entries any) { seen <- entries.([]*api.ServiceEntry) }
	plan.Logger = hclog.NewNullLogger()
	go plan.Run(os.Getenv(api.HTTPAddrEnvName))
	t.later(plan.Stop)
	t.equal(len(within(t, seen, "the empty list")), 0)
	t.registerIn("dc2")
	t.equal(within(t, seen, "the instance")[0].Node.Datacenter, "dc2")
	entries, meta, err := t.client.Health().Service(t.name, "", true, fromDC2)
	t.must(err)
	t.equal([]any{entries[0].Node.Address, meta.AddressTranslationEnabled}, []any{"198.51.100.1", true})
}

func wanQueryFailover(t *tester) {
	t.registerIn("dc3")
	for _, failover := range []api.QueryFailoverOptions{
		{NearestN: 2},
		{Datacenters: []string{"dc2", "dc3"}},
		{Targets: []api.QueryFailoverTarget{{Datacenter: "dc2"}, {Datacenter: "dc3"}}},
	} {
		// Consul 1.13.9 doesn't know the field Peer, which this client sends with each target.
		if failover.Targets != nil && os.Getenv("SERVER") == "consul" {
			continue
		}
		query := &api.PreparedQueryDefinition{Service: api.ServiceQuery{Service: t.name, Failover: failover}}
		query.Session = t.session(api.SessionEntry{Node: "s1"})
		id := answer(t.client.PreparedQuery().Create(query, nil))(t)
		found := answer(t.client.PreparedQuery().Execute(id, nil))(t)
		t.equal([]any{found.Datacenter, len(found.Nodes)}, []any{"dc3", 1})
		t.holds(found.Failovers == 2 || failover.NearestN > 0, "two failovers, not %d", found.Failovers)
	}
}

func wanEvent(t *tester) {
	id := answer(t.client.Event().Fire(&api.UserEvent{Name: t.name}, toDC2))(t)
	remote := t.at("s2").Event()
	t.eventually("the event arrives", func() bool {
		events := answer(remote.List(t.name, nil))(t)
		return len(events) == 1 && events[0].ID == id
	})
	t.equal(len(answer(t.client.Event().List(t.name, nil))(t)), 0)
}

func wanOperator(t *tester) {
	raft, err := t.client.Operator().RaftGetConfiguration(fromDC2)
	t.must(err)
	leader, err := t.client.Status().LeaderWithQueryOptions(fromDC2)
	t.must(err)
	peers, err := t.client.Status().PeersWithQueryOptions(fromDC2)
	t.must(err)
	t.equal([]any{raft.Servers[0].Node, raft.Servers[0].Address, peers}, []any{"s2", leader, []string{leader}})
	health, err := t.client.Operator().AutopilotServerHealth(fromDC2)
	t.must(err)
	t.equal(health.Servers[0].Name, "s2")
}

func wanKeyring(t *tester) {
	operator, key := t.client.Operator(), base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))
	holders := func(options *api.QueryOptions) map[string]int {
		pools, err := operator.KeyringList(options)
		t.must(err)
		counts := map[string]int{}
		for _, pool := range pools {
			if pool.WAN {
				pool.Datacenter = "WAN"
			}
			counts[pool.Datacenter] = pool.Keys[key]
		}
		return counts
	}
	t.must(operator.KeyringInstall(key, nil))
	t.equal(holders(nil), map[string]int{"WAN": 3, "dc1": 2, "dc2": 1, "dc3": 1})
	t.equal(holders(&api.QueryOptions{LocalOnly: true}), map[string]int{"dc1": 2})
	t.must(operator.KeyringRemove(key, nil))
	t.equal(holders(nil), map[string]int{"WAN": 0, "dc1": 0, "dc2": 0, "dc3": 0})
}

func wanACLReplication(t *tester) {
	token, secondary := t.token(`key "NAME" { policy = "read" }`), t.at("s2")
	read := func() error {
		_, _, err := secondary.KV().Get(t.name, &api.QueryOptions{Token: token.SecretID})
		return err
	}
	var status *api.ACLReplicationStatus
	t.eventually("replication reaches the token's index", func() bool {
		status = answer(t.client.ACL().Replication(fromDC2))(t)
		return status.ReplicatedTokenIndex >= token.CreateIndex
	})
	t.holds(status.Enabled && status.Running, "replication to run")
	t.equal([]string{status.SourceDatacenter, status.ReplicationType}, []string{"dc1", "tokens"})
	t.holds(!status.LastSuccess.IsZero(), "the time of the last success")
	t.eventually("the token works in dc2", func() bool { return read() == nil })
	t.done(t.at("s3").ACL().TokenDelete(token.AccessorID, nil))
	t.eventually("the token is gone from dc2", func() bool { return read() != nil })
	t.refused(read(), 403, "ACL not found")
}

func wanLocalToken(t *tester) {
	secondary, links := t.at("s2"), []*api.ACLTokenPolicyLink{{Name: "global-management"}}
	token := answer(secondary.ACL().TokenCreate(&api.ACLToken{Local: true, Policies: links}, nil))(t)
	answer(secondary.KV().Get(t.name, &api.QueryOptions{Token: token.SecretID}))(t)
	inDC1 := &api.QueryOptions{Token: token.SecretID, Datacenter: "dc1"}
	_, _, err := secondary.KV().Get(t.name, inDC1)
	t.refused(err, 403, "Permission denied")
	_, _, err = t.client.KV().Get(t.name, inDC1)
	t.refused(err, 403, "ACL not found")
}

func wanCoordinates(t *tester) {
	t.eventually("all datacenters have coordinates", func() bool {
		areas, err := t.client.Coordinate().Datacenters()
		t.must(err)
		for _, area := range areas {
			t.equal(area.AreaID, "wan")
			t.holds(area.Coordinates[0].Coord.DistanceTo(areas[0].Coordinates[0].Coord) > 0, "a distance")
		}
		return len(areas) == 3
	})
}

func wanSnapshot(t *tester) {
	kv := t.client.KV()
	t.done(kv.Put(&api.KVPair{Key: t.name}, toDC2))
	body := answer(t.client.Snapshot().Save(fromDC2))(t)
	archive, err := io.ReadAll(body)
	t.must(err)
	t.must(body.Close())
	t.done(kv.Delete(t.name, toDC2))
	t.must(t.client.Snapshot().Restore(toDC2, bytes.NewReader(archive)))
	t.holds(answer(kv.Get(t.name, fromDC2))(t) != nil, "the key to be back in dc2")
	t.holds(answer(kv.Get(t.name, nil))(t) == nil, "no key in dc1")
	token := t.token("")
	t.eventually("dc2 replicates again", func() bool {
		_, _, err := t.client.ACL().TokenRead(token.AccessorID, fromDC2)
		return err == nil
	})
}

func wanLeave(t *tester) {
	t.must(t.at("s3").Agent().Leave())
	t.eventually("dc3 is no longer listed", func() bool {
		names, err := t.client.Catalog().Datacenters()
		t.must(err)
		return slices.Equal(names, []string{"dc1", "dc2"})
	})
	t.must(t.at("s1").Agent().ForceLeaveOpts("s3.dc3", api.ForceLeaveOpts{WAN: true, Prune: true}))
	t.equal(t.wanMemberNames(), []string{"s1.dc1", "s2.dc2"})
}
