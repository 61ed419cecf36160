//! Plays `story.txt` against the machine. `UPDATE=1` rewrites the output in it.

use std::fmt::Write as _;
use std::path::Path;

use super::*;

/// The machine, and the time since its start.
struct Run {
    machine: Machine,
    start: Instant,
    now: Instant,
    output: String,
}

impl Run {
    fn new(me: &str, peer: &str) -> Self {
        let start = Instant::now();
        let settings = Settings::default();
        let machine = Machine::new(start, &me.into(), &peer.into(), settings, 1);
        Self { machine, start, now: start, output: String::new() }
    }

    fn drain(&mut self) {
        while let Some(effect) = self.machine.poll_effect() {
            let text = match effect {
                Effect::Open(hello) => {
                    format!("Open {{ incarnation: {}, session: {} }}", hello.incarnation, hello.session)
                }
                other => format!("{other:?}"),
            };
            writeln!(self.output, "{:>5} ms  {text}", (self.now - self.start).as_millis()).unwrap();
        }
    }

    fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        while self.machine.poll_timeout() <= end {
            self.now = self.now.max(self.machine.poll_timeout());
            self.machine.handle_timeout(self.now);
            self.drain();
        }
        self.now = end;
    }

    fn command(&mut self, words: &[&str]) {
        let number = |word: &str| word.rsplit('=').next().unwrap().parse::<u64>().unwrap();
        let hello = |words: &[&str]| {
            let [incarnation, serial, session] = [0, 1, 2].map(|index| number(words[index]));
            Hello {
                versions: 1..=1,
                from: "".into(),
                to: "".into(),
                incarnation,
                serial,
                session,
                message_bytes_max: 0,
            }
        };
        let event = match words {
            ["wait", ms] => return self.wait(Duration::from_millis(number(ms))),
            ["freeze", ms] => return self.now += Duration::from_millis(number(ms)),
            ["wanted"] => Event::Wanted,
            ["dialled"] => Event::Dialled,
            ["refused"] => Event::Failed(ErrorKind::ConnectionRefused, "refused".into()),
            ["welcomed", rest @ ..] => Event::Welcomed(hello(rest)),
            ["offered", rest @ .., fresh] => Event::Offered { hello: hello(rest), fresh_session: number(fresh) },
            ["heard"] => Event::Heard,
            ["broken"] => Event::Broken("reset".into()),
            ["crossed"] => Event::Dismissed(Goodbye::Crossed),
            ["goodbye"] => Event::Dismissed(Goodbye::Other("shutting down".into())),
            ["blocked"] => Event::Dismissed(Goodbye::Blocked { reason: "loud".into(), remaining: Duration::ZERO }),
            ["dismiss"] => Event::Dismiss(Goodbye::Other("shutting down".into())),
            _ => panic!("unknown command {words:?}"),
        };
        self.machine.handle_event(self.now, event);
        self.drain();
    }
}

#[test]
fn the_story_holds() {
    let mut run = Run::new("a", "b");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/remote/endpoint/machine/story.txt");
    quorate_transcript::play(&path, |line, _| {
        for command in line.split("; ") {
            match command.split(' ').collect::<Vec<_>>()[..] {
                ["new", me, peer] => run = Run::new(me, peer),
                ref words => run.command(words),
            }
        }
        Some(std::mem::take(&mut run.output))
    });
}

#[test]
fn whatever_has_happened_a_connection_can_be_made() {
    let commands = [
        "wanted",
        "dialled",
        "refused",
        "welcomed 1 5 7",
        "welcomed 2 1 8",
        "offered 1 9 7 3",
        "offered 2 2 0 4",
        "heard",
        "broken",
        "crossed",
        "goodbye",
        "blocked",
        "dismiss",
        "wait 20",
        "wait 600",
        "wait 6000",
    ];
    for seed in 0..2000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut run = if random.bool() { Run::new("a", "b") } else { Run::new("b", "a") };
        for _ in 0..random.usize(..30) {
            run.command(&random.choice(commands).unwrap().split(' ').collect::<Vec<_>>());
        }
        for command in ["broken", "refused", "wanted", "wait 500", "dialled", "welcomed 3 1 9"] {
            run.command(&command.split(' ').collect::<Vec<_>>());
        }
        assert!(matches!(run.machine.state, State::Up { .. }), "seed {seed}:\n{}", run.output);
    }
}
