//! Where libpq finds what a connection string leaves out: first in a service file, and then in the environment.

use std::path::{Path, PathBuf};
use std::{env, fs};

use super::conninfo::{Conninfo, KEYWORDS};
use crate::driver::SqlError;

/// Where Debian's libpq has the system's service file. Other builds need `PGSYSCONFDIR`.
const SYSTEM_DIRECTORY: &str = "/etc/postgresql-common";

pub(super) fn add(conninfo: &mut Conninfo) -> Result<(), SqlError> {
    add_variables(conninfo, |keyword| keyword.starts_with("service"))?;
    add_service(conninfo)?;
    add_variables(conninfo, |_| true)?;
    if env::var("PGREQUIRESSL").is_ok_and(|value| value.starts_with('1')) {
        conninfo.set_default("sslmode", "require", "PGREQUIRESSL")?;
    }
    Ok(())
}

/// The file that a keyword names, or else one in the user's home.
pub(super) fn file(conninfo: &Conninfo, keyword: &str, in_home: &str) -> Option<PathBuf> {
    conninfo.get(keyword).map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(in_home)))
}

/// Where a server's socket is if no host is given. It depends on who built the server.
pub(super) fn socket_directory() -> &'static str {
    const OF_DISTRIBUTIONS: &str = "/var/run/postgresql";
    if Path::new(OF_DISTRIBUTIONS).is_dir() { OF_DISTRIBUTIONS } else { "/tmp" }
}

fn add_variables(conninfo: &mut Conninfo, is_wanted: fn(&str) -> bool) -> Result<(), SqlError> {
    for (keyword, variable) in KEYWORDS.iter().filter(|(keyword, variable)| is_wanted(keyword) && !variable.is_empty())
    {
        match env::var(variable) {
            Ok(value) => conninfo.set_default(keyword, &value, variable)?,
            Err(env::VarError::NotPresent) => {}
            Err(env::VarError::NotUnicode(_)) => {
                return Err(SqlError::permanent(format_args!("{variable} is not UTF-8")));
            }
        }
    }
    Ok(())
}

fn add_service(conninfo: &mut Conninfo) -> Result<(), SqlError> {
    let Some(service) = conninfo.get("service") else { return Ok(()) };
    let heading = format!("[{service}]");
    let own = file(conninfo, "servicefile", ".pg_service.conf");
    let own = own.filter(|path| conninfo.get("servicefile").is_some() || path.exists());
    let system = PathBuf::from(env::var_os("PGSYSCONFDIR").unwrap_or(SYSTEM_DIRECTORY.into())).join("pg_service.conf");
    for path in own.into_iter().chain(system.exists().then_some(system)) {
        let origin = path.display().to_string();
        let text = fs::read_to_string(&path).map_err(|error| SqlError::permanent(format_args!("{origin}: {error}")))?;
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        if !lines.any(|line| line.starts_with(&heading)) {
            continue;
        }
        for line in lines.take_while(|line| !line.starts_with('[')) {
            let pair =
                line.split_once('=').filter(|(keyword, _)| !keyword.starts_with("ldap") && *keyword != "service");
            let (keyword, value) = pair.ok_or_else(|| {
                SqlError::permanent(format_args!(
                    "{origin}: {heading} may only have keyword=value, without ldap or service"
                ))
            })?;
            conninfo.set_default(keyword, value, &origin)?;
        }
        return Ok(());
    }
    Err(conninfo.refuse("service", format_args!("names {heading}, which no service file has")))
}
