//! Lists the folder `assets` as a table of `include_bytes!`.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=assets");
    let mut paths = Vec::new();
    list("", &mut paths)?;
    paths.sort();
    let row =
        |path| format!(r#"({path:?}, include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/assets/", {path:?})))"#);
    let table = format!("&[{}]", Vec::from_iter(paths.iter().map(row)).join(",\n"));
    let directory = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("OUT_DIR is not set"))?;
    fs::write(Path::new(&directory).join("files.rs"), table)
}

/// Adds the paths of the files below a folder, except for hidden files and the backups of editors.
fn list(folder: &str, paths: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(Path::new("assets").join(folder))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || name.ends_with('~') {
            continue;
        }
        if entry.path().is_dir() {
            list(&format!("{folder}{name}/"), paths)?;
        } else {
            paths.push(format!("{folder}{name}"));
        }
    }
    Ok(())
}
