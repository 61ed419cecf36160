// Without a mesh: the client gets empty lists that it can wait on, and the errors that it knows.

package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

var meshStories = []story{
	{"mesh-switched-off", meshSwitchedOff},
	{"options-of-newer-clients", optionsOfNewerClients},
	{"usage", usage},
}

// refused checks the status of an error, and that its text has these words.
func (t *tester) refused(err error, code int, words string) {
	var status api.StatusError
	t.holds(errors.As(err, &status) && status.Code == code && strings.Contains(status.Body, words),
		"wanted %d with %q, got %v", code, words, err)
}

func meshSwitchedOff(t *tester) {
	const wait = 300 * time.Millisecond
	t.registerWeb(t.name, api.HealthPassing)
	_, meta, err := t.client.Catalog().Connect(t.name+"-web", "", nil)
	t.must(err)
	options := &api.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: wait}
	proxies, meta, err := t.client.Catalog().Connect(t.name+"-web", "", options)
	t.must(err)
	t.holds(len(proxies) == 0 && meta.RequestTime >= wait, "%d proxies after %v", len(proxies), meta.RequestTime)

	entries, _, err := t.client.ConfigEntries().List(api.ServiceDefaults, nil)
	t.must(err)
	t.equal(len(entries), 0)
	_, _, err = t.client.ConfigEntries().Get(api.ProxyDefaults, api.ProxyConfigGlobal, nil)
	t.refused(err, 404, "Config entry not found")
	_, _, err = t.client.Agent().ConnectCARoots(nil)
	t.refused(err, 500, "Connect must be enabled")
	_, _, err = t.client.Peerings().List(context.Background(), nil)
	t.refused(err, 500, "peering must be enabled")
}

func optionsOfNewerClients(t *tester) {
	t.registerWeb(t.name, api.HealthPassing)
	read := func(options api.QueryOptions) ([]*api.CatalogService, []*api.ServiceEntry) {
		instances, _, err := t.client.Catalog().Service(t.name+"-web", "", &options)
		t.must(err)
		health, _, err := t.client.Health().Service(t.name+"-web", "", false, &options)
		t.must(err)
		return instances, health
	}
	instances, health := read(api.QueryOptions{})
	t.equal(len(instances)+len(health), 2)
	sameInstances, sameHealth := read(api.QueryOptions{
		MergeCentralConfig: true, Connect: true, Global: true, LocalOnly: true, RelayFactor: 1, WaitHash: "x",
	})
	t.equal(sameInstances, instances)
	t.equal(sameHealth, health)
	_, health = read(api.QueryOptions{Peer: "other"})
	t.equal(len(health), 0)

	_, _, err := t.client.Health().Service(t.name+"-web", "", false, &api.QueryOptions{SamenessGroup: "all"})
	t.refused(err, 400, `"sameness-group"`)
	exported, _, err := t.client.ExportedServices(nil)
	t.must(err)
	t.equal(len(exported), 0)
}

func usage(t *tester) {
	before, meta, err := t.client.Operator().Usage(nil)
	t.must(err)
	t.registerWeb(t.name, api.HealthPassing)
	after, _, err := t.client.Operator().Usage(&api.QueryOptions{Global: true, WaitIndex: meta.LastIndex})
	t.must(err)
	t.equal(after.Usage["dc1"].BillableServiceInstances, before.Usage["dc1"].BillableServiceInstances+1)
	kinds := after.Usage["dc1"].ConnectServiceInstances
	_, hasAPIGateways := kinds["api-gateway"]
	t.equal(len(kinds), 7)
	t.equal(hasAPIGateways, true)
}
