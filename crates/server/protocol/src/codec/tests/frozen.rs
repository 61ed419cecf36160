//! All formats, as the first program that knew them wrote them: `v1.txt` and so on have one value per line, and
//! `fixtures/v1` and `fixtures/v2` have archives of the first release. They never change: to change what these bytes
//! mean is to destroy people's data.

use std::path::Path;

use quorate_base::hex;
use quorate_state::Header;
use quorate_transcript::{contents, fixtures, frozen};

use super::values::{commands, records};
use super::*;
use crate::archive::{ArchiveReader, Next};

const FIXTURES: &str = include_str!("v1.txt");

#[test]
fn commands_of_format_1_are_read_and_written_as_before() {
    for (name, command) in commands() {
        let bytes = fixture(FIXTURES, "command", &name);
        assert_eq!(decode_command(&bytes).as_ref(), Ok(&command), "{name}");
        assert_eq!(encode(&command)[..], bytes, "{name}");
    }
}

#[test]
fn records_of_format_1_are_read_and_written_as_before() {
    for (name, record) in records() {
        let bytes = fixture(FIXTURES, "record", &name);
        assert_eq!(decode_record(&bytes, FORMAT_FIRST).as_ref(), Ok(&record), "{name}");
        let mut again = Vec::new();
        assert_eq!(encode_record(&record, FORMAT_FIRST, &mut again), Ok(()));
        assert_eq!(again, bytes, "{name}");
    }
}

#[test]
fn every_fixture_is_used() {
    let fixtures = FIXTURES.lines().filter(|line| !line.starts_with('#')).count();
    assert_eq!(fixtures, commands().len() + records().len());
}

/// Every value that a format can express is in its own file.
#[test]
fn commands_and_records_of_later_formats_are_read_and_written_as_before() {
    for format in 2..=FORMAT_NEWEST {
        let mut text = String::new();
        let added = (2..=format).flat_map(added::operations);
        // The first command that format 2 added was frozen with this time.
        let added = added.map(|(name, operation)| (name.to_owned(), Command::new(1, operation)));
        for (name, command) in commands().into_iter().chain(added) {
            let bytes = encode_command(&command, format).expect("the format can express it");
            assert_eq!(decode_command(&bytes).as_ref(), Ok(&command), "{name}");
            text += &format!("command {name} {}\n", hex(&bytes));
        }
        let added = (2..=format).flat_map(added::records).map(|(name, record)| (name.to_owned(), record));
        for (name, record) in records().into_iter().chain(added) {
            let mut bytes = Vec::new();
            assert_eq!(encode_record(&record, format, &mut bytes), Ok(()), "{name}");
            assert_eq!(decode_record(&bytes, format).as_ref(), Ok(&record), "{name}");
            text += &format!("record {name} {}\n", hex(&bytes));
        }
        let name = format!("src/codec/tests/v{format}.txt");
        frozen(&Path::new(env!("CARGO_MANIFEST_DIR")).join(name), text.as_bytes());
    }
}

#[test]
fn what_a_format_adds_is_unknown_to_the_one_before() {
    for format in 2..=FORMAT_NEWEST {
        let needed = Err(NeedsNewerFormat { needed: format, format: format - 1 });
        for (name, operation) in added::operations(format) {
            // An activation is written in the format that it activates.
            if !matches!(operation, Operation::ActivateFormat(_)) {
                assert_eq!(encode_command(&Command::new(1, operation), format - 1).map(|_| ()), needed, "{name}");
            }
        }
        for (name, record) in added::records(format) {
            assert_eq!(encode_record(&record, format - 1, &mut Vec::new()), needed, "{name}");
            let mut bytes = Vec::new();
            assert_eq!(encode_record(&record, format, &mut bytes), Ok(()), "{name}");
            assert!(decode_record(&bytes, format - 1).is_err(), "{name}");
        }
    }
}

#[test]
fn archives_of_both_formats_are_read() {
    for format in [1, 2] {
        let files = contents(&fixtures(env!("CARGO_MANIFEST_DIR"), format));
        let [(_, archive)] = &files[..] else { panic!("there is one file: {files:?}") };
        let mut reader = ArchiveReader::default();
        reader.feed(archive);
        reader.end_input();
        let mut read = Vec::new();
        while reader.next(&mut read).expect("it is an archive") != Next::End {}
        let expected = records().into_iter().map(|(_, record)| match record {
            Record::Header(header) => Record::Header(Header { format: FORMAT_FIRST, ..header }),
            record => record,
        });
        assert_eq!(read, expected.collect::<Vec<_>>());
    }
}
