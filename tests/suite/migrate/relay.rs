//! A relay in front of a real Redis. It lets a test act between two commands of `migrate`, and stands in for servers that differ from
//! Redis in a few replies.

use std::{
    io::{self, BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use parking_lot::Mutex;

/// Starts a relay that lives as long as the test process, and returns its URL. `intercept` gets the words of each command, separated by
/// spaces, and the server's encoded reply, which it may change.
pub(super) fn start(server: SocketAddr, intercept: impl FnMut(&str, &mut Vec<u8>) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let (url, intercept) =
        (format!("redis://{}", listener.local_addr().expect("an address")), Arc::new(Mutex::new(intercept)));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let intercept = Arc::clone(&intercept);
            thread::spawn(move || serve(&client, server, |command, reply| intercept.lock()(command, reply)));
        }
    });
    url
}

/// Encodes a bulk string.
pub(super) fn bulk(text: &str) -> Vec<u8> {
    format!("${}\r\n{text}\r\n", text.len()).into_bytes()
}

fn serve(mut client: &TcpStream, server: SocketAddr, intercept: impl Fn(&str, &mut Vec<u8>)) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (mut requests, mut replies) = (BufReader::new(client), BufReader::new(TcpStream::connect(server)?));
    loop {
        let (mut request, mut reply) = (Vec::new(), Vec::new());
        read_frame(&mut requests, &mut request)?;
        replies.get_mut().write_all(&request)?;
        read_frame(&mut replies, &mut reply)?;
        let request = String::from_utf8_lossy(&request);
        intercept(&request.lines().skip(2).step_by(2).collect::<Vec<_>>().join(" "), &mut reply);
        client.write_all(&reply)?;
    }
}

fn read_frame(stream: &mut impl BufRead, frame: &mut Vec<u8>) -> io::Result<()> {
    let mut line = String::new();
    stream.read_line(&mut line)?;
    frame.extend(line.as_bytes());
    let (kind, rest) = line.split_at_checked(1).ok_or(io::ErrorKind::UnexpectedEof)?;
    match (kind, rest.trim_end().parse::<usize>()) {
        ("*", Ok(count)) => (0..count).try_for_each(|_| read_frame(stream, frame)),
        ("$", Ok(length)) => {
            let mut payload = vec![0; length + 2];
            stream.read_exact(&mut payload).map(|()| frame.append(&mut payload))
        }
        _ => Ok(()),
    }
}
