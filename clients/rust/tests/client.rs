//! Tests of the Rust-specific API. The shared transcript covers the rest.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use paxosd::{Answer, Certainty, Client, Credentials, Error, Options};

/// Starts a mock leader that responds only to the first request of each connection.
fn start_node() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || listener.incoming().flatten().for_each(|socket| drop(thread::spawn(|| serve(socket)))));
    address
}

fn serve(mut socket: TcpStream) {
    let mut lines = BufReader::new(socket.try_clone().unwrap()).lines().map_while(Result::ok);
    lines.next();
    writeln!(socket, r#"{{"type":10,"request":{{"id":65537,"no":1}}}}"#).unwrap();
    lines.next();
    writeln!(socket, r#"{{"type":8,"request":{{"id":65537,"no":1}},"entry":5,"value":"A\ud800"}}"#).unwrap();
    lines.for_each(drop);
}

fn open() -> Client {
    Client::with(&start_node(), Options { credentials: Credentials::None, ..Options::default() }).unwrap()
}

fn assert_error(answered: Result<Answer, Error>, certainty: Certainty, code: &str) {
    let error = answered.unwrap_err();
    assert_eq!((error.certainty, &*error.code), (certainty, code), "{error}");
}

#[test]
fn answers_and_errors_say_what_happened() {
    let client = open();
    let answer = client.request("a").unwrap();
    assert_eq!(answer, Answer { value: "A\u{fffd}".into(), entry: 5, id: 65537, no: 1 });
    assert_error(client.within(Duration::from_millis(10)).request("b"), Certainty::Unknown, "timeout");
    assert_eq!(client.session().unwrap().no, 3);
    assert_error(client.request("\u{e9}".repeat(1 << 20)), Certainty::Definite, "value-too-large");
}

#[test]
fn a_call_is_given_up_by_any_thread() {
    let client = open();
    client.request("a").unwrap();
    let call = client.submit("b");
    assert!(!call.is_done());
    call.cancel();
    assert_error(call.wait(), Certainty::Unknown, "cancelled");
}

#[test]
fn nobody_waits_for_a_client_that_is_closed_or_gone() {
    let client = open();
    client.request("a").unwrap();
    let call = client.submit("b");
    client.clone().close();
    assert_error(call.wait(), Certainty::Unknown, "closed");
    assert_error(client.request("c"), Certainty::Definite, "closed");
    let client = open();
    client.request("a").unwrap();
    let call = client.submit("b");
    drop(client);
    assert_error(call.wait(), Certainty::Unknown, "closed");
}
