//! A proxy that adds the latency of a network, without limiting its bandwidth. It uses threads, because the timers of the
//! runtime are only exact to a millisecond.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

const EACH_WAY: Duration = Duration::from_millis(1);

/// Passes the connections of `listener` on to a local port, until the process ends.
pub fn forward(listener: TcpListener, port: u16) {
    let connect = move |client: TcpStream| {
        let server = TcpStream::connect(("127.0.0.1", port))?;
        delay(client.try_clone()?, server.try_clone()?)?;
        delay(server, client)
    };
    // A client whose connection fails sees it closed.
    thread::spawn(move || listener.incoming().flatten().for_each(|client| drop(connect(client))));
}

fn delay(mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, pieces) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 18];
        while let Ok(read @ 1..) = from.read(&mut buffer)
            && sender.send((Instant::now() + EACH_WAY, buffer[..read].to_vec())).is_ok()
        {}
    });
    thread::spawn(move || {
        for (due, piece) in pieces {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&piece)?;
        }
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
