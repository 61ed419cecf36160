//! What earlier releases stored opens, and the command lines that they ran run.

mod command_lines;
mod data;
