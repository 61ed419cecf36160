"""Prepared queries: consul.query."""


def test_from_creation_to_deletion(client, name):
    created = client.query.create("nothing", name=name, nearestn=2, datacenters=["dc2"], tags=["!old"], ttl="10s")["ID"]
    (stored,) = client.query.get(created)
    assert stored["Service"]["Failover"]["Datacenters"] == ["dc2"]
    assert stored in client.query.list()
    assert client.query.execute(name)["Nodes"] == []

    assert client.query.update(created, service="${match(1)}", name=name, regexp="-to-(consul)$")
    assert client.query.explain(f"{name}-to-consul")["Query"]["Service"]["Service"] == "consul"
    (found,) = client.query.execute(f"{name}-to-consul", near="_agent", limit=1)["Nodes"]
    assert found["Service"]["Service"] == "consul"

    assert client.query.delete(created)
    assert client.query.list() == []
