//! The layout of queries and their answers.

use super::plain::{put_hint, take_hint};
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
    16 = Coordinates(segment) since 3,
    17 = NodeCoordinate { node, segment } since 3,
    18 = Autopilot since 3,
    19 = NodesAt(address) since 3,
    20 = InstancesAt(address) since 3,
    21 = NodeChange(node) since 3,
    22 = AllPrepared since 4,
    23 = Prepared(id) since 4,
    24 = Acl(query) since 5,
    25 = MeshInstances { service, tags, meta, filter } since 9,
    26 = MeshHealth(query) since 9,
    27 = ServiceRoots since 9,
    28 = Config(query) since 9,
    29 = Changes(subscription) since 13,
    30 = IngressHealth(query) since 15,
    50 = Summary(query) since 5,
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
    12 = Coordinates(coordinates) since 3,
    13 = Autopilot(autopilot) since 3,
    14 = Change(index) since 3,
    15 = Queries(queries) since 4,
    16 = Execution(execution) since 4,
    17 = Acl(entries) since 5,
    18 = ServiceRoots(roots) since 9,
    19 = Json(text) since 9,
    29 = Changes(batch) since 13,
    50 = Summary(summary) since 5,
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
} hint links since 15 hint has_gateway since 15);
wire_struct!(Overview { nodes, services, checks });
wire_struct!(Usage { nodes, services, instances, typical_instances, native_instances, kinds });
wire_struct!(Tally { passing, warning, critical });
wire_struct!(FilterText(_));
wire_struct!(NodeMeta(_));

impl Wire for Indexed {
    fn put(&self, out: &mut Writer<'_>) {
        self.index.put(out);
        self.answer.put(out);
        put_hint(self.is_filtered, out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::new(Wire::take(from)?, Wire::take(from)?).filtered(take_hint(from)?))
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
