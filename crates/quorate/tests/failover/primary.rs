//! Just enough of a MariaDB server to pass for a writable primary without replicas.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

const OK: [u8; 7] = [0; 7];
/// The flag for a further answer.
const MORE: u8 = 8;

/// Starts one, which runs until the test ends.
pub(crate) fn start() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let accept = move || listener.incoming().flatten().for_each(|stream| drop(std::thread::spawn(|| serve(stream))));
    std::thread::spawn(accept);
    address
}

fn serve(mut stream: TcpStream) -> io::Result<()> {
    send(&mut stream, 0, &[[&[10][..], &[0; 48]].concat()])?;
    receive(&mut stream)?;
    send(&mut stream, 2, &[OK.to_vec()])?;
    loop {
        let request = receive(&mut stream)?;
        let statements: Vec<&str> = request.split("; ").collect();
        let more = |position| if position + 1 < statements.len() { MORE } else { 0 };
        let answers = statements.iter().enumerate().flat_map(|(position, text)| answer(text, more(position)));
        send(&mut stream, 1, &answers.collect::<Vec<_>>())?;
    }
}

/// The packets that answer a statement.
fn answer(statement: &str, more: u8) -> Vec<Vec<u8>> {
    let (columns, rows) = match statement {
        _ if statement.contains("@@version") => (["version", "id"], &[["10.11.6-MariaDB", "1"]][..]),
        _ if statement.contains("VARIABLES") => (["Variable_name", "Value"], &[["server_id", "1"]][..]),
        _ if statement.contains("SELECT") || statement.contains("SHOW") => (["Variable_name", "Value"], &[][..]),
        _ => return vec![vec![0, 0, 0, more, 0, 0, 0]],
    };
    let counted =
        |texts: &[&str]| texts.iter().flat_map(|text| [&[text.len() as u8], text.as_bytes()].concat()).collect();
    let end = vec![0xfe, 0, 0, more, 0];
    let head = [vec![2]].into_iter().chain(columns.map(|name| counted(&["", "", "", "", name])));
    head.chain([end.clone()]).chain(rows.iter().map(|row| counted(row))).chain([end]).collect()
}

fn send(stream: &mut TcpStream, first: u8, packets: &[Vec<u8>]) -> io::Result<()> {
    let framed = packets.iter().zip(first..).map(|(it, number)| [&it.len().to_le_bytes()[..3], &[number], it].concat());
    stream.write_all(&framed.collect::<Vec<_>>().concat())
}

fn receive(stream: &mut TcpStream) -> io::Result<String> {
    let mut head = [0; 4];
    stream.read_exact(&mut head)?;
    let mut packet = vec![0; u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize];
    stream.read_exact(&mut packet)?;
    Ok(String::from_utf8_lossy(&packet).into_owned())
}
