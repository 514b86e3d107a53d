import { Redis } from 'ioredis';

const db = new Redis(process.env.REDIS_URL ?? 'redis://localhost:7379');
const code = (error) => error.message.split(' ')[0];

// Repeats a command until its outcome is known. Gives up after a minute.
async function send(...command) {
  const giveUp = Date.now() + 60_000;
  for (;;) {
    try {
      return await db.call(...command);
    } catch (error) {
      const refused = error.name === 'ReplyError'; // all other errors are those of the connection
      const mayPass = !refused || ['UNKNOWN', 'TRYAGAIN', 'SKIPPED', 'CLUSTERDOWN', 'LOADING'].includes(code(error));
      if (!mayPass || Date.now() > giveUp) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

async function payOnce() {
  await send('SET', 'acct:7', 100, 'NX');
  const left = await send('IDMP', 'shop', 'pay-42', 'DECRBY', 'acct:7', 5);
  console.log('pay once:', left, 'left');
}

async function transfer() {
  await send('LEDGER.OPEN', 'books', 'bank', 'UNIT', 'EUR', 'NOFLOOR');
  for (const account of ['alice', 'shop', 'fees']) await send('LEDGER.OPEN', 'books', account, 'UNIT', 'EUR');
  await send('LEDGER.TRANSFER', 'books', 'deposit-1', 'bank', 'alice', 1000);
  await send('LEDGER.TRANSFER', 'books', 'order-7', 'alice', 'shop', 250, 'AND', 'alice', 'fees', 5);
  console.log('transfer: alice has', await balance('alice'));
  try {
    await send('LEDGER.TRANSFER', 'books', 'order-8', 'alice', 'shop', 800);
  } catch (error) {
    console.log('declined:', code(error));
  }
}

async function balance(account) {
  const [[money, reserved]] = await send('LEDGER.BALANCE', 'books', account);
  return money;
}

async function reserveAndCapture() {
  await send('LEDGER.OPEN', 'books', 'bob', 'UNIT', 'EUR');
  await send('LEDGER.OPEN', 'books', 'hotel', 'UNIT', 'EUR');
  await send('LEDGER.TRANSFER', 'books', 'deposit-2', 'bank', 'bob', 1000);
  await send('LEDGER.TRANSFER', 'books', 'room-9', 'bob', 'hotel', 300, 'PENDING', 3600);
  await send('LEDGER.POST', 'books', 'room-9', 280);
  console.log('capture: bob has', await balance('bob'));
}

async function lockWithFence() {
  const token = await send('LOCK', 'lock:report', 'PX', 30000, 'BLOCK', 1000);
  if (token === null) return console.log('lock: somebody else has it');
  await send('CHECK', 'FENCE', 'lock:report', token, 'SET', 'report', 'mine');
  await send('DELEX', 'lock:report', 'IFEQ', token);
  try {
    await send('CHECK', 'FENCE', 'lock:report', token, 'SET', 'report', 'too late');
  } catch (error) {
    console.log('after the lock:', code(error));
  }
}

async function fillCacheOnce() {
  let [page, token] = await send('GETFILL', 'page:7', 'PX', 5000, 'BLOCK', 1000);
  if (token) {
    page = '<html>'; // only this client renders the page
    await send('SET', 'page:7', page, 'EX', 360, 'IFFILL', token);
  }
  console.log('cache:', page);
}

await payOnce();
await transfer();
await reserveAndCapture();
await lockWithFence();
await fillCacheOnce();
db.disconnect();
