use redis::{Client, Connection, ConnectionLike, FromRedisValue, RedisError, RedisResult};
use std::time::{Duration, Instant};

struct Db {
    client: Client,
    connection: Option<Connection>,
}

impl Db {
    /// Repeats a command until its outcome is known. Gives up after a minute.
    fn send<T: FromRedisValue>(&mut self, command: &[&str]) -> RedisResult<T> {
        let give_up = Instant::now() + Duration::from_secs(60);
        loop {
            match self.send_once(command) {
                Err(error) if may_pass(&error) && Instant::now() < give_up => {
                    std::thread::sleep(Duration::from_millis(100))
                }
                outcome => return outcome,
            }
        }
    }

    fn send_once<T: FromRedisValue>(&mut self, command: &[&str]) -> RedisResult<T> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.client.get_connection()?,
        };
        let outcome = redis::cmd(command[0]).arg(&command[1..]).query(&mut connection);
        self.connection = Some(connection).filter(|c| c.is_open());
        outcome
    }

    fn balance(&mut self, account: &str) -> RedisResult<i64> {
        let accounts: Vec<(i64, i64)> = self.send(&["LEDGER.BALANCE", "books", account])?;
        Ok(accounts[0].0) // the second number is what is reserved
    }
}

fn may_pass(error: &RedisError) -> bool {
    error.is_io_error() || matches!(error.code(), Some("UNKNOWN" | "TRYAGAIN" | "SKIPPED" | "CLUSTERDOWN" | "LOADING"))
}

fn pay_once(db: &mut Db) -> RedisResult<()> {
    db.send::<()>(&["SET", "acct:7", "100", "NX"])?;
    let left: i64 = db.send(&["IDMP", "shop", "pay-42", "DECRBY", "acct:7", "5"])?;
    println!("pay once: {left} left");
    Ok(())
}

fn transfer(db: &mut Db) -> RedisResult<()> {
    db.send::<()>(&["LEDGER.OPEN", "books", "bank", "UNIT", "EUR", "NOFLOOR"])?;
    for account in ["alice", "shop", "fees"] {
        db.send::<()>(&["LEDGER.OPEN", "books", account, "UNIT", "EUR"])?;
    }
    db.send::<()>(&["LEDGER.TRANSFER", "books", "deposit-1", "bank", "alice", "1000"])?;
    let legs = ["alice", "shop", "250", "AND", "alice", "fees", "5"];
    db.send::<()>(&[&["LEDGER.TRANSFER", "books", "order-7"], &legs[..]].concat())?;
    println!("transfer: alice has {}", db.balance("alice")?);
    if let Err(error) = db.send::<()>(&["LEDGER.TRANSFER", "books", "order-8", "alice", "shop", "800"]) {
        println!("declined: {}", error.code().unwrap_or("no answer"));
    }
    Ok(())
}

fn reserve_and_capture(db: &mut Db) -> RedisResult<()> {
    db.send::<()>(&["LEDGER.OPEN", "books", "bob", "UNIT", "EUR"])?;
    db.send::<()>(&["LEDGER.OPEN", "books", "hotel", "UNIT", "EUR"])?;
    db.send::<()>(&["LEDGER.TRANSFER", "books", "deposit-2", "bank", "bob", "1000"])?;
    db.send::<()>(&["LEDGER.TRANSFER", "books", "room-9", "bob", "hotel", "300", "PENDING", "3600"])?;
    db.send::<()>(&["LEDGER.POST", "books", "room-9", "280"])?;
    println!("capture: bob has {}", db.balance("bob")?);
    Ok(())
}

fn lock_with_a_fence(db: &mut Db) -> RedisResult<()> {
    let token: Option<String> = db.send(&["LOCK", "lock:report", "PX", "30000", "BLOCK", "1000"])?;
    let Some(token) = token else {
        println!("lock: somebody else has it");
        return Ok(());
    };
    db.send::<()>(&["CHECK", "FENCE", "lock:report", &token, "SET", "report", "mine"])?;
    db.send::<()>(&["DELEX", "lock:report", "IFEQ", &token])?;
    if let Err(error) = db.send::<()>(&["CHECK", "FENCE", "lock:report", &token, "SET", "report", "too late"]) {
        println!("after the lock: {}", error.code().unwrap_or("no answer"));
    }
    Ok(())
}

fn fill_a_cache_once(db: &mut Db) -> RedisResult<()> {
    let (mut page, token): (Option<String>, i64) = db.send(&["GETFILL", "page:7", "PX", "5000", "BLOCK", "1000"])?;
    if token != 0 {
        page = Some("<html>".into()); // only this client renders the page
        db.send::<()>(&["SET", "page:7", "<html>", "EX", "360", "IFFILL", &token.to_string()])?;
    }
    println!("cache: {}", page.unwrap_or_default());
    Ok(())
}

fn main() -> RedisResult<()> {
    let url = std::env::var("REDIS_URL").unwrap_or("redis://localhost:7379".into());
    let mut db = Db { client: Client::open(url)?, connection: None };
    pay_once(&mut db)?;
    transfer(&mut db)?;
    reserve_and_capture(&mut db)?;
    lock_with_a_fence(&mut db)?;
    fill_a_cache_once(&mut db)
}
