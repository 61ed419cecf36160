//! The source and the sink for files.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use quorate_grid::connect::files::{FilePosition, FileSink, FileSource};
use quorate_grid::connect::{Checkpoint, ConnectError, Sink as _, Source as _};

pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new() -> Self {
        let path = PathBuf::from(format!(
            "{}/files-{}-{}",
            env!("CARGO_TARGET_TMPDIR"),
            std::process::id(),
            fastrand::u64(..)
        ));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Appends as if that had happened at this second, long ago.
    pub(crate) fn append(&self, name: &str, second: u64, bytes: impl AsRef<[u8]>) {
        let mut file = File::options().append(true).create(true).open(self.path(name)).unwrap();
        file.write_all(bytes.as_ref()).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
    }

    pub(crate) fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(crate) fn sink(&self, name: &str) -> FileSink<String> {
        FileSink::new(self.path(name), |line| line)
    }

    /// Waits until the coarse clock of files has advanced.
    pub(crate) fn await_next_tick(&self) {
        let now = || File::create(self.path("clock")).and_then(|it| it.metadata()?.modified()).unwrap();
        let start = now();
        while now() == start {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    pub(crate) fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    fn follow(&self, position: Option<FilePosition>) -> FileSource {
        opened(FileSource::follow(self.path("log")), position)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).unwrap();
    }
}

fn opened(mut source: FileSource, position: Option<FilePosition>) -> FileSource {
    source.open(position).unwrap();
    source
}

fn drain(source: &mut FileSource) -> (Vec<String>, FilePosition) {
    let mut lines = Vec::new();
    loop {
        let (batch, position) = source.read().unwrap();
        let text = batch.items.into_iter().map(|it| it.1.unwrap_or_else(|bad| format!("{bad}: {}", bad.bytes.len())));
        lines.extend(text);
        if batch.caught_up == [true] {
            return (lines, position);
        }
    }
}

#[test]
fn lines_are_the_same_wherever_the_writer_pauses() {
    let bytes = b"\xef\xbb\xbfone\r\n\ncaf\xc3\xa9\ncaf\xe9\r\na\rb\nlast";
    for cut in 0..bytes.len() {
        let directory = Directory::new();
        directory.append("log", 1, &bytes[..cut]);
        let (first, position) = drain(&mut directory.follow(None));
        directory.append("log", 2, &bytes[cut..]);
        let (second, _) = drain(&mut opened(FileSource::new(directory.path("log")), Some(position)));
        assert_eq!([first, second].concat(), ["one", "", "café", "line 4 is not UTF-8: 4", "a\rb", "last"], "{cut}");
    }
}

#[test]
fn a_carriage_return_ends_lines_if_it_ends_the_first() {
    let cases: [(&str, &[&str]); 5] = [
        ("\u{feff}one\r\rtwo\rlast", &["one", "", "two", "last"]),
        ("a\rb\r\nc\n\nd\r\n", &["a", "b", "c", "", "d"]),
        ("only\r", &["only"]),
        ("\ra\r", &["", "a"]),
        // Windows writes this if a program adds the carriage return too.
        ("a\r\r\nb\r\r\n", &["a", "b"]),
    ];
    for (bytes, lines) in cases.map(|(text, lines)| (text.as_bytes(), lines)) {
        for cut in 0..=bytes.len() {
            let directory = Directory::new();
            directory.append("log", 1, &bytes[..cut]);
            let (first, position) = drain(&mut directory.follow(None));
            directory.append("log", 2, &bytes[cut..]);
            let (second, _) = drain(&mut opened(FileSource::new(directory.path("log")), Some(position)));
            assert_eq!([first, second].concat(), lines, "{cut}");
        }
    }
}

#[test]
fn utf16_without_a_byte_order_mark_is_refused() {
    for bytes in [b"a\0b\0\n\0", b"\0a\0b\0\n"] {
        let directory = Directory::new();
        directory.append("log", 1, bytes);
        assert!(directory.follow(None).read().unwrap_err().to_string().ends_with("UTF-16; convert it to UTF-8"));
    }
}

#[test]
fn a_long_line_comes_in_pieces_of_which_none_passes_for_a_line() {
    let directory = Directory::new();
    directory.append("log", 1, format!("a\n{}", "x".repeat((1 << 20) + 5)));
    let (lines, position) = drain(&mut directory.follow(None));
    assert_eq!(lines, ["a", "line 2 is longer than 1 MiB: 1048576"]);
    directory.append("log", 2, "\nb\n");
    assert_eq!(drain(&mut directory.follow(Some(position))).0, ["line 2 is longer than 1 MiB: 5", "b"]);
}

#[test]
fn what_is_no_text_file_is_refused() {
    let directory = Directory::new();
    directory.append("log", 1, b"\xff\xfea\0\n\0");
    assert!(directory.follow(None).read().unwrap_err().to_string().ends_with("UTF-16; convert it to UTF-8"));
    for (name, problem) in [("", "not a regular file"), ("missing", "missing: No such file")] {
        assert!(FileSource::new(directory.path(name)).open(None).unwrap_err().to_string().contains(problem));
    }
}

#[test]
fn rotations_and_restarts_in_any_order_double_and_lose_nothing() {
    for seed in 0..100 {
        let (directory, mut rng) = (Directory::new(), fastrand::Rng::with_seed(seed));
        directory.append("log.1", 0, "from before the start\n");
        directory.append("log", 1, "");
        let (mut source, mut rotated, mut written, mut read) = (directory.follow(None), 1, Vec::new(), Vec::new());
        let mut position = drain(&mut source).1;
        for second in 2..40 {
            match rng.u8(..6) {
                0 => {
                    (1..=rotated)
                        .rev()
                        .for_each(|it| directory.rename(&format!("log.{it}"), &format!("log.{}", it + 1)));
                    rotated += 1;
                    if seed % 2 == 0 {
                        directory.rename("log", "log.1");
                    } else {
                        directory.append("log.1", second, directory.text("log"));
                    }
                    File::create(directory.path("log")).unwrap();
                    directory.append("log", second, "");
                }
                1 => source = directory.follow(Some(position.clone())),
                2 => {
                    let (batch, after) = source.read().unwrap();
                    read.extend(batch.items.into_iter().map(|it| it.1.unwrap()));
                    position = after;
                }
                _ => {
                    // With the padding, all files have the same first kilobyte.
                    written.push(format!("{second:0$}", if seed % 3 == 0 { 1_100 } else { 0 }));
                    directory.append("log", second, format!("{}\n", written.last().unwrap()));
                }
            }
        }
        read.extend(drain(&mut source).0);
        let [read, written] = [&read, &written].map(|lines| Vec::from_iter(lines.iter().map(|line| line.trim())));
        assert_eq!(read, written, "seed {seed}");
    }
}

#[test]
fn a_renamed_log_is_read_until_its_writer_has_moved_on() {
    let directory = Directory::new();
    directory.append("log", 1, "a\nb");
    let mut source = directory.follow(None);
    directory.rename("log", "log-20250131");
    assert_eq!(drain(&mut source).0, ["a"]);
    directory.append("log", 2, "");
    assert!(drain(&mut source).0.is_empty());
    directory.append("log-20250131", 3, "c\nd");
    fs::remove_file(directory.path("log-20250131")).unwrap();
    directory.append("log", 4, "e\n");
    assert_eq!(drain(&mut source).0, ["bc", "d", "e"]);
}

#[test]
fn lines_that_are_gone_are_an_error_unless_they_may_be_skipped() {
    for is_compressed in [false, true] {
        let directory = Directory::new();
        directory.append("log", 1, "a\n");
        let mut source = directory.follow(None);
        let position = drain(&mut source).1;
        if is_compressed {
            directory.rename("log", "log.2");
            directory.append("log.1.gz", 2, b"\x1f\x8b");
        }
        fs::write(directory.path("log"), "longer\n").unwrap();
        assert!(matches!(source.read(), Err(ConnectError::Lost { .. })));
        let skipping = FileSource::follow(directory.path("log")).skip_lost();
        assert_eq!(drain(&mut opened(skipping, Some(position))).0, ["longer"]);
    }
}

#[test]
fn a_rotated_file_that_grows_again_is_continued() {
    for second in [3, 5] {
        let directory = Directory::new();
        directory.append("log", 1, "a\n");
        let mut source = directory.follow(None);
        directory.rename("log", "log-20250130");
        directory.append("log", 4, "b\n");
        let (lines, position) = drain(&mut source);
        assert_eq!(lines, ["a", "b"]);
        directory.append("log-20250130", second, "straggler\n");
        directory.rename("log", "log-20250131");
        directory.append("log", 6, "c\n");
        assert_eq!(drain(&mut directory.follow(Some(position))).0, ["straggler", "c"]);
    }
}

#[test]
fn a_late_write_does_not_hide_the_next_file() {
    for next in ["log.1", "log.1.gz"] {
        let directory = Directory::new();
        directory.append("log", 1, "a\n");
        let position = drain(&mut directory.follow(None)).1;
        directory.rename("log", "log.2");
        directory.append(next, 2, "b\n");
        directory.append("log", 3, "c\n");
        directory.append("log.2", 4, "late\n");
        let (batch, position) = directory.follow(Some(position)).read().unwrap();
        assert_eq!(batch.items, [(0, Ok("late".into()))]);
        let mut source = directory.follow(Some(position));
        match next {
            "log.1" => assert_eq!(drain(&mut source).0, ["b", "c"]),
            _ => assert!(matches!(source.read(), Err(ConnectError::Lost { .. }))),
        }
    }
}

#[test]
fn late_writes_to_any_file_double_and_lose_nothing() {
    for seed in 0..200 {
        let (directory, mut rng) = (Directory::new(), fastrand::Rng::with_seed(seed));
        directory.append("log", 1, "");
        let (mut position, mut rotated) = (drain(&mut directory.follow(None)).1, 0);
        let (mut written, mut read) = (Vec::new(), Vec::new());
        for second in 10..50 {
            match rng.u8(..7) {
                0 if rotated < 10 => {
                    rotated += 1;
                    directory.rename("log", &format!("log.{rotated}"));
                    directory.append("log", second, "");
                }
                0..4 => {
                    let (batch, after) = directory.follow(Some(position)).read().unwrap();
                    read.extend(batch.items.into_iter().map(|it| it.1.unwrap()));
                    position = after;
                }
                step => {
                    let late = (step == 4 && rotated > 0).then(|| format!("log.{}", rng.u8(1..=rotated)));
                    directory.append(late.as_deref().unwrap_or("log"), second, format!("{second}\n"));
                    written.push(second.to_string());
                }
            }
        }
        directory.rename("log", "log.11");
        directory.append("log", 50, "last\n");
        written.push("last".into());
        read.extend(drain(&mut directory.follow(Some(position))).0);
        read.sort();
        assert_eq!(read, written, "seed {seed}");
    }
}

#[test]
fn a_reader_that_rotation_has_overtaken_reports_it() {
    let directory = Directory::new();
    directory.append("log", 1, "a\n");
    let mut source = directory.follow(None);
    assert_eq!(drain(&mut source).0, ["a"]);
    fs::remove_file(directory.path("log")).unwrap();
    directory.append("log.1", 3, "c\n");
    directory.append("log", 4, "d\n");
    assert!(matches!(source.read(), Err(ConnectError::Lost { .. })));
}

#[test]
fn an_interrupted_first_commit_is_not_repeated_in_a_new_file() {
    let directory = Directory::new();
    let mut sink = directory.sink("out");
    sink.open().unwrap();
    sink.commit(vec!["a".into()], THIRD).unwrap();
    drop(sink);
    directory.append("out.checkpoint", 1, "a\n");
    directory.rename("out", "out.1");
    assert!(directory.sink("out").open().unwrap_err().to_string().ends_with("put it back"));
    directory.rename("out.1", "out");
    File::create(directory.path("out")).unwrap();
    assert_eq!((directory.sink("out").open().unwrap(), &*directory.text("out")), (THIRD, "a\n"));
}

const THIRD: Option<Checkpoint> = Some(Checkpoint { pipeline: 7, delivery: 3 });

#[test]
fn a_sink_completes_the_commit_that_a_crash_has_interrupted() {
    for found in ["a\n", "a\nb", "a\nb\n", "a\nb\nc\n", "", "a\nx\n"] {
        let directory = Directory::new();
        directory.append("out.checkpoint", 1, "{\"checkpoint\":{\"pipeline\":7,\"delivery\":3},\"offset\":2}\nb\nc\n");
        directory.append("out", 1, found);
        let expected = if ["", "a\nx\n"].contains(&found) { (None, found) } else { (Some(THIRD), "a\nb\nc\n") };
        assert_eq!((directory.sink("out").open().ok(), &*directory.text("out")), expected);
    }
}

#[test]
fn a_sink_appends_alone_and_can_be_rotated() {
    let directory = Directory::new();
    directory.append("out", 1, "old");
    let mut sink = directory.sink("out");
    assert_eq!(sink.open().unwrap(), None);
    assert!(directory.sink("out").open().unwrap_err().to_string().ends_with("a different sink is writing to it"));
    sink.commit(vec!["a".into()], None).unwrap();
    directory.rename("out", "out.1");
    sink.commit(vec!["b".into()], THIRD).unwrap();
    assert!(sink.commit(vec!["c".into(), "d\ne".into()], None).unwrap_err().to_string().ends_with("a line break"));
    drop(sink);
    assert_eq!(directory.sink("out").open().unwrap(), THIRD);
    assert_eq!([directory.text("out.1"), directory.text("out")], ["old\na\n", "b\n"]);
}
