//! No flag and no argument is accepted and ignored.
//!
//! The help lists all commands with their flags. Each command runs once as in [`lines`], and then once with each flag added. That
//! must change what it sends or prints, if only to a refusal. So a new command or flag fails here until it has an effect, or a reason
//! to have none. Then each flag is given without its value, and no request may go out.

mod lines;
mod recorder;

use std::process::{Command, Stdio};

use self::lines::{FILES, HARMLESS, LINES, MAY_BE_EMPTY, NOT_RUN, PREPARATIONS};
use self::recorder::Recorder;
use crate::running::commands::{run, text};
use crate::running::{Agent, QUORATE, Scratch};

const MANAGEMENT: &str = "5ec2e700-0000-4000-8000-00000000000a";

/// One function reads these together with `-namespace`, so they are tried with one command only.
const SHARED: [&str; 9] = [
    "http-addr",
    "token",
    "token-file",
    "partition",
    "ca-file",
    "ca-path",
    "client-cert",
    "client-key",
    "tls-server-name",
];

/// All that can be seen of a run.
#[derive(Debug, PartialEq)]
struct Run {
    code: Option<i32>,
    output: Vec<u8>,
    errors: String,
    requests: Vec<String>,
}

fn help(command: &str) -> String {
    text(&run(QUORATE, &Vec::from_iter(command.split_whitespace().chain(["-h"]))).stdout)
}

/// The commands below this one that are to be run.
fn commands(parent: &str) -> Vec<String> {
    if NOT_RUN.iter().any(|(_, commands)| commands.contains(&parent)) {
        return Vec::new();
    }
    let help = help(parent);
    let Some((_, list)) = help.split_once("\nCommands:\n") else { return vec![parent.to_owned()] };
    let rows = list.lines().take_while(|row| !row.is_empty()).filter(|row| !row.starts_with("   "));
    rows.flat_map(|row| commands(format!("{parent} {}", row.split_whitespace().next().unwrap()).trim())).collect()
}

/// The name of each flag of a command, and the flag with a value that it can parse.
fn flags(command: &str) -> Vec<(String, String)> {
    let help = help(command);
    let declared = help.lines().filter_map(|row| row.strip_prefix("  -")?.split(' ').next());
    let with_value = declared.filter(|flag| *flag != "help").map(|flag| {
        let Some((name, kind)) = flag.split_once('=') else { return (flag.to_owned(), format!("-{flag}")) };
        let value = match (name, kind) {
            ("format", _) => "json",
            ("ignore", _) => "single-server",
            ("clear", "<LIST>") if command == "acl token update" => "templated-policies",
            ("clear", "<LIST>") => "policies",
            ("clear", _) if command == "acl policy update" => "rules",
            ("clear", _) => "selector",
            (_, "<DURATION>") => "7s",
            (_, "<KEY=VALUE>" | "<TAG=ADDRESS:PORT>") => "k=v",
            _ => "7",
        };
        (name.to_owned(), format!("-{name}={value}"))
    });
    with_value.collect()
}

struct Stage {
    agent: Agent,
    recorder: Recorder,
    scratch: Scratch,
}

impl Stage {
    fn start() -> Self {
        let acl = format!("-hcl=acl {{ enabled = true tokens {{ initial_management = \"{MANAGEMENT}\" }} }}");
        let agent = Agent::start_in_memory(&[&acl]);
        let stage =
            Self { recorder: Recorder::start(agent.address(), MANAGEMENT), agent, scratch: Scratch::new("flags") };
        for (name, content) in FILES {
            stage.scratch.file(name, content);
        }
        let key = rcgen::KeyPair::generate().unwrap().public_key_pem();
        stage.scratch.file(
            "jwt.json",
            &serde_json::json!({"JWTValidationPubKeys": [key], "ClaimMappings": {"team": "team"}}).to_string(),
        );
        for line in PREPARATIONS {
            let run = stage.run_at(stage.agent.address(), line);
            assert_eq!(run.code, Some(0), "{line}: {}", run.errors);
        }
        stage
    }

    fn run_at(&self, address: &str, line: &str) -> Run {
        let mut command = Command::new(QUORATE);
        command.args(line.split_whitespace()).current_dir(&self.scratch.0).stdin(Stdio::null()).env_clear();
        let ended = command.env("CONSUL_HTTP_ADDR", address).env("CONSUL_HTTP_TOKEN", MANAGEMENT).output().unwrap();
        let requests = self.recorder.take_requests();
        Run { code: ended.status.code(), output: ended.stdout, errors: text(&ended.stderr), requests }
    }

    fn run(&self, line: &str) -> Run {
        self.run_at(&self.recorder.address, line)
    }

    /// The placeholders of the lines, with what they stand for.
    fn placeholders(&self) -> [(&'static str, String); 7] {
        let field = |route: &str, pointer: &str| {
            let answer = self.agent.ask("GET", &format!("/v1/{route}?token={MANAGEMENT}"), "");
            let json = quorate_json::value(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
            json.pointer(pointer).unwrap().to_string().replace('"', "")
        };
        [
            ("ROLE", field("acl/roles", "/0/ID")),
            ("RULE", field("acl/binding-rules", "/0/ID")),
            ("KEY_INDEX", field("kv/a/b/c", "/0/ModifyIndex")),
            ("BEFORE_KEY", field("history/timeline", "/Restored/Index")),
            ("ACL_INDEX", field("acl/policy/name/to-undo", "/ModifyIndex")),
            ("ENTRY_INDEX", field("config/service-defaults/web", "/ModifyIndex")),
            ("INTENTION_INDEX", field("config/service-intentions/b", "/ModifyIndex")),
        ]
    }

    /// What a command accepts and ignores, and which flags are listed as harmless for no reason.
    fn faults(&self, command: &str, rest: &str) -> Vec<String> {
        self.recorder.forget_answers();
        let plain = self.run(&format!("{command} {rest}"));
        let gets_somewhere = plain.code == Some(0) || !plain.requests.is_empty();
        if !gets_somewhere || self.run(&format!("{command} {rest}")) != plain {
            return vec![format!("{command} can't be compared: {}", plain.errors)];
        }
        let words = Vec::from_iter(rest.split_whitespace());
        let (own_flags, arguments) = words.split_at(words.iter().take_while(|word| word.starts_with('-')).count());
        let mut faults = Vec::new();
        for (name, flag) in flags(command).iter().filter(|(name, _)| command == "kv get" || !SHARED.contains(&&**name))
        {
            // The recorder is the only address that a command may reach.
            let flag = if name == "http-addr" { &format!("-http-addr={}/prefix", self.recorder.address) } else { flag };
            let changed = self.run(&format!("{command} {} {flag} {}", own_flags.join(" "), arguments.join(" ")));
            if changed.errors.starts_with("invalid value") {
                faults.push(format!("{command} needs a different sample: {}", changed.errors));
            }
            match (changed == plain, HARMLESS.iter().any(|harmless| (harmless.0, harmless.1) == (command, name))) {
                (true, false) => faults.push(format!("{command} ignores {flag}")),
                (false, true) => faults.push(format!("{command} {flag} has an effect")),
                _ => {}
            }
        }
        for (name, _) in
            flags(command).iter().filter(|(name, flag)| flag.contains('=') && !MAY_BE_EMPTY.contains(&&**name))
        {
            let emptied = self.run(&format!("{command} {} -{name}= {}", own_flags.join(" "), arguments.join(" ")));
            if !emptied.requests.is_empty() || !emptied.errors.starts_with(&format!("-{name} is empty")) {
                faults.push(format!("{command} takes -{name}="));
            }
        }
        if self.run(&format!("{command} {rest} x y z")) == plain {
            faults.push(format!("{command} ignores arguments"));
        }
        faults
    }
}

#[test]
fn every_flag_and_argument_has_an_effect_or_is_refused() {
    let mut commands = commands("");
    commands.sort();
    assert_eq!(commands, Vec::from_iter(LINES.iter().map(|(command, _)| *command)));
    let stage = Stage::start();
    let placeholders = stage.placeholders();
    let faults = LINES.iter().flat_map(|(command, rest)| {
        let rest = placeholders.iter().fold((*rest).to_owned(), |rest, (name, value)| rest.replace(name, value));
        stage.faults(command, &rest)
    });
    let faults = Vec::from_iter(faults);
    assert!(faults.is_empty(), "{faults:#?}");
}
