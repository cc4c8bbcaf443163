//! Loads a cluster through the Rust client. ../../../libraries.ts describes the input and the output.

use std::error::Error;
use std::time::{Duration, Instant};
use std::{env, io, thread};

use paxosd::Client;

fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::new(&env::args().nth(1).ok_or("missing address")?)?;
    for line in io::stdin().lines() {
        let line = line?;
        let [in_flight, ms, kind, put, request, expected] = line.split('\t').collect::<Vec<_>>()[..] else {
            return Err("a turn has six fields".into());
        };
        let (in_flight, duration) = (in_flight.parse()?, Duration::from_millis(ms.parse()?));
        client.request(put)?;
        let start = Instant::now();
        // Reads have only a blocking method, so each request in flight gets a thread.
        let repeat = || {
            let mut responses = 0;
            while responses == 0 || start.elapsed() < duration {
                let answer = if kind == "read" { client.read(request) } else { client.request(request) };
                assert!(answer.expect("a request has failed").value == expected, "unexpected response");
                responses += 1;
            }
            responses
        };
        let responses: u64 = thread::scope(|scope| {
            let threads: Vec<_> = (0..in_flight).map(|_: u32| scope.spawn(repeat)).collect();
            threads.into_iter().map(|thread| thread.join().expect("a thread has failed")).sum()
        });
        println!("{responses}\t{}", start.elapsed().as_secs_f64());
    }
    Ok(())
}
