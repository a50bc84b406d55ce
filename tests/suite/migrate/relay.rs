//! A relay in front of a real Redis. It lets a test act between two commands of `migrate`, and stands in for servers
//! that differ from Redis in a few replies.

use std::{
    io,
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use parking_lot::Mutex;
use ringhold_harness::resp::BlockingClient;

/// Starts a relay that lives as long as the test process, and returns its URL. `intercept` gets the words of each
/// command, separated by spaces, and the server's encoded reply, which it may change.
pub(super) fn start(server: SocketAddr, intercept: impl FnMut(&str, &mut Vec<u8>) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let (url, intercept) =
        (format!("redis://{}", listener.local_addr().expect("an address")), Arc::new(Mutex::new(intercept)));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let intercept = Arc::clone(&intercept);
            thread::spawn(move || serve(client, server, |command, reply| intercept.lock()(command, reply)));
        }
    });
    url
}

/// Encodes a bulk string.
pub(super) fn bulk(text: &str) -> Vec<u8> {
    format!("${}\r\n{text}\r\n", text.len()).into_bytes()
}

fn serve(client: TcpStream, server: SocketAddr, intercept: impl Fn(&str, &mut Vec<u8>)) -> io::Result<()> {
    client.set_nodelay(true)?;
    let [mut client, mut server] = [client, TcpStream::connect(server)?].map(BlockingClient::from);
    loop {
        let request = client.read_frame()?;
        server.send_bytes(&request);
        let mut reply = server.read_frame()?;
        let request = String::from_utf8_lossy(&request);
        intercept(&request.lines().skip(2).step_by(2).collect::<Vec<_>>().join(" "), &mut reply);
        client.send_bytes(&reply);
    }
}
