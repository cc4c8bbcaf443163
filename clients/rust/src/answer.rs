/// A session: the id assigned by a node and the number of the next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// The session id.
    pub id: u64,
    /// The number of the next request.
    pub no: u64,
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The application's response, or the value itself if there is no application. For a query, the chosen
    /// value. A lone surrogate, which clients in other languages can log, becomes U+FFFD.
    pub value: String,
    /// The log entry of the request. For a read, all entries below this one had been applied.
    pub entry: u64,
    /// The session id.
    pub id: u64,
    /// The request number.
    pub no: u64,
}
