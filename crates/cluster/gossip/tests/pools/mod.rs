//! Some members and what they report, as text files. Each command is followed by all reports of the next two seconds, with
//! those who made them.
//!
//! ```text
//! start NAME... [TAG=VALUE...]     members that are alone; one that was there before has its saved state
//! start-to-return NAME...          the same, but they also return after they have left
//! start NAME name=OTHER            a second member with somebody's name
//! join NAME OTHER                  through another member
//! kill NAME...   leave NAME        without a word, or properly
//! force-leave NAME OTHER [prune]
//! tags NAME TAG=VALUE...
//! move NAME                        it will have a different address when it is started again
//! fire NAME EVENT PAYLOAD
//! ask NAME QUERY PAYLOAD [ack] [relay] [nodes=A,B] [TAG=EXPRESSION...]
//! cut NAME...   mend               these can't reach the others, nor the reverse
//! pass DURATION
//! members NAME
//! ```

mod command;
mod report;
mod world;

use std::path::Path;

use self::world::World;

fn play(path: &Path) {
    let mut world = World::default();
    quorate_transcript::play(path, |line, _| Some(command::run(&mut world, line)));
}

quorate_transcript::transcripts!(play: members, events, queries, conflicts, restarts, partitions, moves);
