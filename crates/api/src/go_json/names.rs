//! Go's names for what serde can't name: named types that are not containers, and embedded fields.

/// The Go type of a field, where the Rust type does not reveal it.
pub(super) fn type_of_field(container: &str, field: &str) -> Option<&'static str> {
    let name = match (container, field) {
        ("structs.RegisterRequest", "ID") => "types.NodeID",
        ("structs.RegisterRequest", "Checks") => "structs.HealthChecks",
        ("structs.NodeService", "Kind") => "structs.ServiceKind",
        ("structs.MeshGatewayConfig", "Mode") => "structs.MeshGatewayMode",
        ("structs.ServiceQuery", "IgnoreCheckIDs") => "[]types.CheckID",
        ("structs.ACLAuthorizationRequest", "Resource") => "acl.Resource",
        ("api.AutopilotConfiguration", "MinQuorum") => "uint",
        ("api.AgentService", "Kind") => "api.ServiceKind",
        ("api.KVTxnOp", "Verb") => "api.KVOp",
        ("api.NodeTxnOp", "Verb") => "api.NodeOp",
        ("api.ServiceTxnOp", "Verb") => "api.ServiceOp",
        ("api.CheckTxnOp", "Verb") => "api.CheckOp",
        _ => return type_of_checked_field(container, field),
    };
    Some(name)
}

fn type_of_checked_field(container: &str, field: &str) -> Option<&'static str> {
    let is_own = container.starts_with("struct {");
    match field {
        "Checks" if container.starts_with("struct { EnableTagOverrideSnake") => Some("structs.CheckTypes"),
        "CheckID" if is_own || container == "structs.HealthCheck" => Some("types.CheckID"),
        "Checks" if is_own => Some("[]types.CheckID"),
        "Behavior" if is_own => Some("structs.SessionBehavior"),
        "Roles" if is_own => Some("[]structs.ACLTokenRoleLink"),
        "Policies" if container.starts_with("struct { Hash") => Some("[]structs.ACLRolePolicyLink"),
        "ServiceIdentities" if is_own => Some("structs.ACLServiceIdentities"),
        "NodeIdentities" if is_own => Some("structs.ACLNodeIdentities"),
        "Mode" if is_own => Some("structs.ProxyMode"),
        "Upstreams" if is_own => Some("structs.Upstreams"),
        "Kind" if container.starts_with("struct { EnableTagOverrideSnake") => Some("structs.ServiceKind"),
        "OutputMaxSize" if container.starts_with("struct { Interval interface {}; Timeout interface {}; TTL") => {
            Some("int")
        }
        "OutputMaxSize" if is_own => Some("uint"),
        _ => None,
    }
}

/// The age of a spelling of a field: 0 for the current one.
pub(super) fn age(field: &str) -> u8 {
    match field {
        "Args" => 1,
        _ if field.contains('_') => 2,
        _ => 0,
    }
}

/// Whether two spellings belong to the same field.
pub(super) fn are_one_field(one: &str, other: &str) -> bool {
    fn letters(field: &str) -> impl Iterator<Item = u8> + '_ {
        let field = if field == "Args" { "ScriptArgs" } else { field };
        field.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    letters(one).eq(letters(other))
}

/// The path of a field below its container. Go includes the names of embedded types.
pub(super) fn path_of_field(container: &str, field: &str) -> String {
    if field == "Args" && container.starts_with("struct {") {
        return "args".to_owned();
    }
    let embedded = match field {
        // These and the older spellings are next to the embedded type, not in it.
        "Address" if container == "struct { Address string; *structs.Alias }" => None,
        "Hash" | "Token" if container.contains(&format!(" {field} string")) => None,
        _ if container.starts_with("struct {") => (!field.contains('_')).then_some("Alias"),
        "CreateIndex" | "ModifyIndex" if container.starts_with("structs.") => Some("RaftIndex"),
        "Token" if container != "structs.PreparedQuery" => Some("WriteRequest"),
        _ => None,
    };
    match embedded {
        Some(embedded) => format!("{embedded}.{field}"),
        None => field.to_owned(),
    }
}
