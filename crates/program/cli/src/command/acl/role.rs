//! `acl role`.

use quorate_api::acl::Role;

use super::grants::{self, Grants, merge};
use super::routes::{ROLE, Routes};
use super::show::{Page, Printer, Show};
use crate::command::output::{Failure, replace_if_given, require};
use crate::flags::{GrantList, NamedFlags, NamedReadFlags, RoleCommand, RoleFlags, RoleUpdateFlags};

const NO_GRANTS: &str = "Cannot create a role without specifying -policy-name, -policy-id, -service-identity, or \
    -node-identity at least once";

pub(super) async fn run(command: RoleCommand) -> Result<(), Failure> {
    match command {
        RoleCommand::Create(flags) => create(flags).await,
        RoleCommand::Read(flags) => read(flags).await,
        RoleCommand::Update(flags) => update(*flags).await,
        RoleCommand::Delete(flags) => delete(flags).await,
        RoleCommand::List(flags) => super::list::<Role>(flags, ROLE.list, "role").await,
    }
}

async fn create(flags: RoleFlags) -> Result<(), Failure> {
    require(flags.name.as_deref().unwrap_or_default(), "Missing require '-name' flag")?;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let grants = Grants::of(&flags.grants, &routes).await?;
    if grants.is_empty() {
        return Err(Failure::new(NO_GRANTS));
    }
    let role = merged(Role::default(), flags, grants);
    printer.one::<Role>(&routes.put("acl/role", &role).await.map_err(Failure::of("Failed to create new role"))?)
}

async fn read(flags: NamedReadFlags) -> Result<(), Failure> {
    let NamedFlags { id, name, agent } = flags.which;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&agent).await?;
    let (route, by, which) = if id.is_empty() {
        require(&name, "Must specify either the -id or -name parameters")?;
        ("acl/role/name", "name", name)
    } else {
        ("acl/role", "ID", routes.id(&ROLE, &id).await?)
    };
    let role = routes.find::<Role>(&format!("{route}/{which}")).await;
    let role = role.map_err(Failure::of(&format!("Error reading role {which:?}")))?;
    printer.one(&role.ok_or_else(|| Failure::new(format!("Role not found with {by} {which:?}")))?)
}

async fn update(flags: RoleUpdateFlags) -> Result<(), Failure> {
    require(&flags.id, "Cannot update a role without specifying the -id parameter")?;
    let printer = Printer::new(&flags.role.show)?;
    let routes = Routes::of(&flags.role.agent).await?;
    let id = routes.id(&ROLE, &flags.id).await?;
    let mut grants = Grants::of(&flags.role.grants, &routes).await?;
    grants.templates.extend(grants::templates_in(&flags.append_templated_policy_file)?);
    let route = format!("acl/role/{id}");
    let old: Option<Role> = routes.find(&route).await.map_err(Failure::of("Error when retrieving current role"))?;
    let mut old = old.ok_or_else(|| Failure::new(format!("Role not found with ID {id:?}")))?;
    if flags.no_merge == Some(true) {
        old = Role { id: old.id, ..Role::default() };
    } else if !flags.role.grants.templated_policy_file.is_empty() {
        old.templated_policies.clear();
    }
    for list in flags.clear {
        match list {
            GrantList::Policies => old.policies.clear(),
            GrantList::ServiceIdentities => old.service_identities.clear(),
            GrantList::NodeIdentities => old.node_identities.clear(),
            GrantList::TemplatedPolicies => old.templated_policies.clear(),
            GrantList::Roles => return Err(Failure::new("Cannot clear roles: a role has none")),
        }
    }
    let updated = routes.put(&route, &merged(old, flags.role, grants)).await;
    printer.one::<Role>(&updated.map_err(Failure::of(&format!("Error updating role {id:?}")))?)
}

/// A role with what the flags add to it.
fn merged(mut role: Role, flags: RoleFlags, grants: Grants) -> Role {
    replace_if_given(&mut role.name, &flags.name);
    replace_if_given(&mut role.description, &flags.description);
    merge(&mut role.policies, grants.policies);
    merge(&mut role.service_identities, grants.services);
    merge(&mut role.node_identities, grants.nodes);
    merge(&mut role.templated_policies, grants.templates);
    role
}

async fn delete(flags: NamedFlags) -> Result<(), Failure> {
    let routes = Routes::of(&flags.agent).await?;
    let id = if flags.id.is_empty() {
        require(&flags.name, "Must specify the -id or -name parameters")?;
        let role = routes.find::<Role>(&format!("acl/role/name/{}", flags.name)).await;
        let role = role.and_then(|role| role.ok_or_else(|| format!("No such role with name {}", flags.name)));
        role.map_err(Failure::of("Error determining role ID"))?.id
    } else {
        routes.id(&ROLE, &flags.id).await?
    };
    routes.delete("Role", "acl/role", &id).await
}

impl Show for Role {
    fn pretty(&self, page: &mut Page) {
        if page.is_listed {
            page.heading(&self.name);
            page.field("ID", &self.id);
        } else {
            page.field("ID", &self.id);
            page.field("Name", &self.name);
        }
        page.field("Description", &self.description);
        page.hash(&self.hash);
        page.indexes(self.create_index, self.modify_index);
        page.links("Policies", &self.policies);
        page.identities(&self.service_identities, &self.node_identities, &self.templated_policies);
    }
}
