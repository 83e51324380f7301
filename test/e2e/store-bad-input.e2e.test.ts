/**
 * Tests a member with garbage on each port, oversized messages, clients that never read, a second process on
 * its directory, and a full disk. It must report the error, keep memory bounded and keep serving other
 * clients.
 */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import t from 'tap'
import type { Address } from '../../lib/platform/network.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { createEtcdClient, type StoreClient } from '../../store/client/index.ts'
import { pollUntil } from '../../harness/real/children.ts'
import { RealStoreCluster } from '../../harness/real/store-cluster.ts'
import { skip } from '../../lib/platform/testing/skip.ts'

t.setTimeout(300_000)

const platform = createNodePlatform({ component: 'e2e', logLevel: 'silent' })
const dir = `${tmpdir()}/skedia-e2e-doors`
const store = new RealStoreCluster({ dir, basePort: 27_700 })
const bytes = (text: string) => new TextEncoder().encode(text)
const putOf = (key: string, value: Uint8Array) => ({
  compare: [],
  success: [{ type: 'put' as const, key: bytes(key), value }],
  failure: [],
})
const client = createEtcdClient(platform, { endpoints: [store.clientAddress(0)] })

t.before(() => store.start(1))
t.teardown(async () => {
  await client.close()
  await store.close()
})

/** Writes and reads once. */
async function serves(on: StoreClient = client): Promise<boolean> {
  const value = randomBytes(8)
  await on.txn(putOf('alive', value))
  const { kvs } = await on.range({ key: bytes('alive') })
  return Buffer.from(kvs[0]?.value ?? []).equals(value)
}

/** Sends bytes and returns whether the server closed the connection within three seconds. */
function sendGarbage({ host, port }: Address, noise: Uint8Array): Promise<'closed' | 'left open'> {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => socket.write(noise))
    const timer = platform.clock.setTimer(3_000, () => {
      socket.destroy()
      resolve('left open')
    })
    socket.on('error', () => {}) // a reset is followed by 'close'
    socket.on('data', () => {})
    socket.on('close', () => {
      timer.cancel()
      resolve('closed')
    })
  })
}

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const frame = (length: number, type: number, stream: number, payload: Uint8Array) =>
  Buffer.concat([Buffer.from([length >> 16, length >> 8, length, type, 0, 0, 0, 0, stream]), payload])
const upgrade =
  'GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n'

const noises: readonly (readonly [what: string, noise: Uint8Array])[] = [
  ['random bytes', randomBytes(100_000)],
  ['zeros', new Uint8Array(100_000)],
  ['a TLS greeting', Buffer.concat([Buffer.from('16030100ff010000fb0303', 'hex'), randomBytes(250)])],
  ['a header of a megabyte', Buffer.from(`GET / HTTP/1.1\r\nHost: ${'x'.repeat(1_000_000)}\r\n\r\n`)],
  ['an HTTP/2 frame of 16 MiB', Buffer.concat([preface, frame(0xffffff, 0, 1, randomBytes(65_536))])],
  [
    'malformed HTTP/2 headers',
    Buffer.concat([preface, frame(64, 4, 0, new Uint8Array(64)), frame(64, 1, 1, randomBytes(64))]),
  ],
  ['an HTTP/2 preface and nothing else', preface],
  [
    'half a WebSocket frame of 4 EiB',
    Buffer.concat([Buffer.from(upgrade), Buffer.from('82ff4000000000000000', 'hex'), randomBytes(5000)]),
  ],
  [
    'random bytes as WebSocket frames',
    Buffer.concat([Buffer.from(upgrade), Buffer.from('82fe0fa000000000', 'hex'), randomBytes(4000)]),
  ],
  [
    'a WebSocket text',
    Buffer.concat([Buffer.from(upgrade), Buffer.from('818500000000', 'hex'), Buffer.from('hello')]),
  ],
]

void t.test('garbage on any port closes at most its own connection', async (t) => {
  t.ok(await serves())
  for (const [door, address] of [
    ['client', store.clientAddress(0)],
    ['peer', store.peerAddress(0)],
  ] as const) {
    const outcomes = await Promise.all(
      noises.map(async ([what, noise]) => `${what}: ${await sendGarbage(address, noise)}`),
    )
    t.comment(`${door} port: ${outcomes.join(', ')}`)
    t.ok(await serves(), `the ${door} port`)
  }
  t.notMatch(store.log(0), /fatal|uncaught|TypeError|assert/i)
})

/** Makes a raw gRPC call. Returns its trailers, or how the stream ended. */
function grpc(session: ClientHttp2Session, path: string, body: Uint8Array): Promise<string> {
  return new Promise((resolve) => {
    const request = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    let status = ''
    const take = (headers: Record<string, unknown>) => {
      if (headers['grpc-status'] !== undefined)
        status = `${String(headers['grpc-status'])} ${decodeURIComponent(String(headers['grpc-message'] ?? ''))}`
    }
    request.on('response', take)
    request.on('trailers', take)
    request.on('data', () => {})
    request.on('error', () => {})
    request.on('close', () => resolve(status === '' ? `reset ${request.rstCode}` : status))
    request.end(body)
  })
}

function message(length: number, payload: Uint8Array, flag = 0): Buffer {
  const head = Buffer.alloc(5)
  head[0] = flag
  head.writeUInt32BE(length, 1)
  return Buffer.concat([head, payload])
}

void t.test('oversized, truncated and malformed gRPC messages are rejected', async (t) => {
  const session = connectHttp2(store.clientUrl(0))
  t.teardown(() => session.destroy())
  const put = '/etcdserverpb.KV/Put'
  const outcomes = {
    huge: await grpc(session, put, message(0xffffffff, randomBytes(1000))),
    long: await grpc(session, put, message(3_000_000, randomBytes(3_000_000))),
    cut: await grpc(session, put, message(1000, randomBytes(10))),
    noise: await grpc(session, put, message(20, Buffer.alloc(20, 0xff))),
    compressed: await grpc(session, put, message(4, Buffer.alloc(4), 1)),
    nothing: await grpc(session, put, new Uint8Array(0)),
    unknown: await grpc(session, '/etcdserverpb.KV/Steal', message(0, new Uint8Array(0))),
    nowhere: await grpc(session, '/%00/../x', message(0, new Uint8Array(0))),
  }
  t.comment(JSON.stringify(outcomes))
  t.match(outcomes.huge, /^8 /)
  t.match(outcomes.long, /^8 /)
  for (const each of ['cut', 'noise', 'compressed', 'nothing'] as const)
    t.notMatch(outcomes[each], /^0/, each)
  t.match(outcomes.unknown, /^12 /)
  t.match(outcomes.nowhere, /^12 /)
  t.ok(await serves())
})

function residentMb(pid: number): number {
  const kb = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
  return Number(kb ?? 0) / 1024
}

void t.test('clients that never read use bounded memory and do not affect others', async (t) => {
  if (process.platform !== 'linux') return skip(t, 'needs Linux')
  const before = residentMb(store.pid(0))
  const value = randomBytes(1_000_000)
  for (let i = 0; i < 4; i += 1) await client.txn(putOf(`large/${i}`, value))
  // These never replenish a stream's 64 KiB window, while watching all keys and repeating 4 MB lists.
  const silent = Array.from({ length: 2 }, () => connectHttp2(store.clientUrl(0)))
  t.teardown(() => silent.forEach((session) => session.destroy()))
  const all = Buffer.from('0a0100120100', 'hex')
  const watch = Buffer.concat([Buffer.from('0a060a0100120100', 'hex')])
  for (const session of silent) {
    session.on('error', () => {})
    const open = (path: string, body: Uint8Array, isEnd: boolean) => {
      const request = session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
      })
      request.on('error', () => {})
      request.pause()
      if (isEnd) request.end(message(body.length, body))
      else request.write(message(body.length, body))
    }
    for (let i = 0; i < 5; i += 1) open('/etcdserverpb.Watch/Watch', watch, false)
    for (let i = 0; i < 150; i += 1) open('/etcdserverpb.KV/Range', all, true)
  }
  let most = 0
  for (let i = 0; i < 60; i += 1) {
    await client.txn(putOf(`flood/${i % 5}`, value))
    most = Math.max(most, residentMb(store.pid(0)))
  }
  t.comment(
    `RSS: ${before.toFixed(0)} MB before, ${most.toFixed(0)} MB peak, with 1,200 MB of lists and 600 MB of events pending`,
  )
  t.ok(most - before < 900, `${(most - before).toFixed(0)} MB more`)
  await pollUntil('their connections to be ended', () =>
    silent.every(({ closed, destroyed }) => closed || destroyed),
  )
  t.ok(await serves())
})

void t.test('a second member cannot use the same directory', async (t) => {
  const child = spawnSync(
    process.execPath,
    [
      'bin/skedia.js',
      'store',
      '--name=s1',
      `--data-dir=${store.dataDir(0)}`,
      '--listen-client-urls=http://127.0.0.1:27790',
      '--listen-peer-urls=http://127.0.0.1:27791',
      '--initial-advertise-peer-urls=http://127.0.0.1:27791',
      '--initial-cluster=s1=http://127.0.0.1:27791',
      '--initial-cluster-token=skedia-e2e',
    ],
    { encoding: 'utf8', timeout: 20_000 },
  )
  t.not(child.status, 0)
  t.match(`${child.stdout}${child.stderr}`, /another member is using it.*Stop that member first/)
  t.ok(await serves(), 'the first keeps serving')
})

void t.test(
  'a member with a full disk rejects writes, serves reads, and recovers when space is freed',
  async (t) => {
    const mountPoint = `${tmpdir()}/skedia-e2e-full`
    mkdirSync(mountPoint, { recursive: true })
    const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=160m', 'tmpfs', mountPoint])
    if (mounted.status !== 0) {
      skip(t, 'needs root to mount a tmpfs')
      return
    }
    const small = new RealStoreCluster({ dir: `${mountPoint}/store`, basePort: 27_720 })
    const user = createEtcdClient(platform, { endpoints: [small.clientAddress(0)] })
    t.teardown(async () => {
      await user.close()
      await small.close()
      spawnSync('umount', ['-l', mountPoint])
      rmSync(mountPoint, { recursive: true, force: true })
    })
    await small.start(1)
    t.ok(await serves(user))
    await user.txn(putOf('kept', bytes('safe')))
    // Fill almost all of the free space.
    const free = Number(
      spawnSync('df', ['--output=avail', '-B1', mountPoint], { encoding: 'utf8' }).stdout.split('\n')[1],
    )
    writeFileSync(`${mountPoint}/ballast`, Buffer.alloc(free - 20 * 1024 * 1024, 1))
    const value = randomBytes(100_000)
    let refusal: unknown
    await pollUntil('writes to be refused', async () => {
      await user.txn(putOf('more', value)).catch((error: unknown) => {
        refusal = error
      })
      return refusal !== undefined
    })
    t.match(refusal, { code: 'no-space' })
    const { kvs } = await user.range({ key: bytes('kept') })
    t.equal(Buffer.from(kvs[0]?.value ?? []).toString(), 'safe')
    rmSync(`${mountPoint}/ballast`)
    await pollUntil('writes to be accepted again', () => serves(user).catch(() => false))
    t.notMatch(small.log(0), /fatal/i)
  },
)
