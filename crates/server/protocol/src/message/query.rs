//! The layout of queries and their answers.

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::query::{
    AclQuery, Answer, FilterText, HealthQuery, Indexed, Instance, NodeEntries, NodeMeta, NodeServices, Overview, Query,
    ServiceSummary, Summary, SummaryQuery, Tags, Tally, TokenFilter, Usage, Wanted,
};

wire_enum!(Query {
    1 = Key(key),
    2 = Keys(prefix),
    3 = KeyNames { prefix, separator },
    4 = Nodes { meta, filter },
    5 = Services { meta, filter },
    6 = Instances { service, tags, meta, filter },
    7 = NodeServices { node, filter },
    8 = NodeChecks { node, filter },
    9 = ServiceChecks { service, meta, filter },
    10 = ChecksIn { status, meta, filter },
    11 = Health(query),
    12 = NodeEntries(node),
    13 = Session(id),
    14 = NodeSessions(node),
    15 = Sessions,
    16 = Coordinates(segment),
    17 = NodeCoordinate { node, segment },
    18 = Autopilot,
    19 = NodesAt(address),
    20 = InstancesAt(address),
    21 = NodeChange(node),
    22 = AllPrepared,
    23 = Prepared(id),
    24 = Acl(query),
    25 = MeshInstances { service, tags, meta, filter },
    26 = MeshHealth(query),
    27 = ServiceRoots,
    28 = Config(query),
    29 = Changes(subscription),
    30 = IngressHealth(query),
    50 = Summary(query),
});
wire_enum!(AclQuery {
    1 = Entry(id),
    2 = PolicyNamed(name),
    3 = RoleNamed(name),
    4 = OwnToken,
    5 = Expanded(accessor),
    6 = Tokens(filter),
    7 = Policies,
    8 = Roles(policy),
    9 = AuthMethods,
    10 = BindingRules(method),
});
wire_struct!(TokenFilter { depending_on, service });
wire_struct!(HealthQuery { service, tags, only_passing, is_imported, meta, filter });
wire_enum!(Wanted { 1 = Any, 2 = In(status), 3 = Unknown });
wire_enum!(Answer {
    1 = Key(entry),
    2 = Keys(keys),
    3 = Names(names),
    4 = Nodes(nodes),
    5 = Services(services),
    6 = Instances(instances),
    7 = NodeServices(node),
    8 = Checks(checks),
    9 = Health(instances),
    10 = NodeEntries(entries),
    11 = Sessions(sessions),
    12 = Coordinates(coordinates),
    13 = Autopilot(autopilot),
    14 = Change(index),
    15 = Queries(queries),
    16 = Execution(execution),
    17 = Acl(entries),
    18 = ServiceRoots(roots),
    19 = Json(text),
    29 = Changes(batch),
    50 = Summary(summary),
});
wire_struct!(NodeServices { node, has_services, services });
wire_struct!(Instance { node, service, checks });
wire_struct!(NodeEntries { node, services, checks });
wire_enum!(SummaryQuery {
    1 = Nodes(filter),
    2 = Node(name),
    3 = Services(filter),
    4 = Overview,
    5 = Usage,
    6 = Links(service),
    7 = Federation,
});
wire_enum!(Summary { 1 = Nodes(nodes), 2 = Services(services), 3 = Overview(overview), 4 = Usage(usage), 5 = Nothing });
wire_struct!(ServiceSummary {
    name,
    kind,
    tags,
    nodes,
    external_sources,
    checks,
    is_native,
    proxies,
    transparent_proxies,
    links,
    has_gateway,
});
wire_struct!(Overview { nodes, services, checks });
wire_struct!(Usage { nodes, services, instances, typical_instances, native_instances, kinds });
wire_struct!(Tally { passing, warning, critical });
wire_struct!(FilterText(_));
wire_struct!(NodeMeta(_));

impl Wire for Indexed {
    fn put(&self, out: &mut Writer<'_>) {
        self.index.put(out);
        self.answer.put(out);
        self.is_filtered.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::new(Wire::take(from)?, Wire::take(from)?).filtered(Wire::take(from)?))
    }
}

impl Wire for Tags {
    fn put(&self, out: &mut Writer<'_>) {
        self.iter().map(Box::<str>::from).collect::<Vec<_>>().put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let tags = Vec::<Box<str>>::take(from)?;
        Ok(Self::new(tags.iter().map(|tag| &**tag)))
    }
}
