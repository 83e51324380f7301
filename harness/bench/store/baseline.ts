/**
 * The baseline: the same bytes through ws, fdatasync on a majority and LevelDB, without Raft,
 * revisions, an index or msgpack. Any cost above it is due to consensus and the store.
 *
 *   client ─ws─▶ leader ─ write, fdatasync ∥ ws ─▶ followers: write, fdatasync, ack ─▶ leader: LevelDB, reply
 *
 * A frame is a list of `u32 id · u32 length · bytes`. Writes that arrive during an fdatasync form the next
 * batch.
 */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, fdatasync, fsyncSync, mkdirSync, openSync, rmSync, writeSync } from 'node:fs'
import { Level } from 'level'
import { WebSocket, WebSocketServer } from 'ws'
import { end, isListening, pidOf, start, until } from '../../processes/children.ts'

const fileBytes = 64 * 1024 * 1024
const socketOptions = { perMessageDeflate: false, maxPayload: 64 * 1024 * 1024, generateMask: () => {} }

/** A preallocated file that is overwritten cyclically, so fdatasync writes no metadata. */
class SyncedFile {
  readonly #fd: number
  #at = 0
  #gathered: Buffer[] = []
  #waiting: (() => void)[] = []
  #isSyncing = false

  constructor(path: string) {
    this.#fd = openSync(path, 'w')
    const zeros = Buffer.alloc(1 << 20)
    for (let at = 0; at < fileBytes; at += zeros.length) writeSync(this.#fd, zeros, 0, zeros.length, at)
    fsyncSync(this.#fd)
  }

  write(bytes: Buffer, done: () => void): void {
    this.#gathered.push(bytes)
    this.#waiting.push(done)
    if (!this.#isSyncing) this.#sync()
  }

  #sync(): void {
    const bytes =
      this.#gathered.length === 1 ? (this.#gathered[0] ?? Buffer.alloc(0)) : Buffer.concat(this.#gathered)
    const done = this.#waiting
    this.#gathered = []
    this.#waiting = []
    this.#isSyncing = true
    if (this.#at + bytes.length > fileBytes) this.#at = 0
    writeSync(this.#fd, bytes, 0, bytes.length, this.#at)
    this.#at += bytes.length
    fdatasync(this.#fd, (error) => {
      if (error) throw error
      this.#isSyncing = false
      for (const each of done) each()
      if (this.#gathered.length > 0) this.#sync()
    })
  }

  close(): void {
    closeSync(this.#fd)
  }
}

/** Calls `visit` for each item of a frame. */
function readFrame(frame: Buffer, visit: (id: number, bytes: Buffer) => void): void {
  for (let at = 0; at < frame.length; ) {
    const length = frame.readUInt32LE(at + 4)
    visit(frame.readUInt32LE(at), frame.subarray(at + 8, at + 8 + length))
    at += 8 + length
  }
}

class Database {
  readonly #level: Level<Uint8Array, Uint8Array>
  #next = 0
  #gathered: Buffer[] = []
  #isWriting = false

  constructor(path: string) {
    const options = { keyEncoding: 'view', valueEncoding: 'view', writeBufferSize: 8 << 20 }
    this.#level = new Level<Uint8Array, Uint8Array>(path, options)
  }

  put(frames: readonly Buffer[]): void {
    this.#gathered.push(...frames)
    if (!this.#isWriting) this.#write()
  }

  #write(): void {
    const frames = this.#gathered
    this.#gathered = []
    const batch = this.#level.batch()
    for (const frame of frames) {
      readFrame(frame, (_id, bytes) => {
        const key = Buffer.alloc(13)
        key.writeDoubleBE(this.#next, 0)
        this.#next += 1
        batch.put(key, bytes)
      })
    }
    this.#isWriting = true
    void batch.write().then(() => {
      this.#isWriting = false
      if (this.#gathered.length > 0) this.#write()
    })
  }
}

/**
 * Runs one member. `peers` are the followers' ports, empty for a follower. It listens once they are
 * connected.
 */
export async function runBaselineMember(options: {
  readonly port: number
  readonly peers: readonly number[]
  readonly directory: string
}): Promise<void> {
  mkdirSync(options.directory, { recursive: true })
  const file = new SyncedFile(`${options.directory}/log`)
  const database = new Database(`${options.directory}/db`)
  const peers = await Promise.all(options.peers.map(opened))
  const serve = peers.length === 0 ? follow(file, database) : lead(file, database, peers)
  const server = new WebSocketServer({ port: options.port, host: '127.0.0.1', ...socketOptions })
  server.on('connection', (socket, request) => {
    request.socket.setNoDelay(true)
    socket.on('message', (frame: Buffer) => serve(frame, (reply) => socket.send(reply)))
  })
  process.stdin.on('end', () => process.exit(0)).resume()
}

async function opened(port: number): Promise<WebSocket> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, socketOptions)
  await once(socket, 'open')
  return socket
}

type Serve = (frame: Buffer, reply: (frame: Buffer) => void) => void

function follow(file: SyncedFile, database: Database): Serve {
  const ack = Buffer.of(1)
  return (frame, reply) =>
    file.write(frame, () => {
      reply(ack)
      database.put([frame])
    })
}

/** Acknowledges frames in order, once the leader and one follower have synced them. */
function lead(file: SyncedFile, database: Database, peers: readonly WebSocket[]): Serve {
  const acked = [0, 0]
  let synced = 0
  let sent = 0
  let acknowledged = 0
  const frames: { readonly frame: Buffer; readonly reply: (frame: Buffer) => void }[] = []
  const settle = () => {
    const [second = 0] = [synced, ...acked].sort((a, b) => b - a).slice(1)
    if (second === acknowledged) return
    const done = frames.splice(0, second - acknowledged)
    acknowledged = second
    database.put(done.map(({ frame }) => frame))
    for (const { frame, reply } of done) reply(idsOf(frame))
  }
  peers.forEach((peer, i) => {
    peer.on('message', () => {
      acked[i] = (acked[i] ?? 0) + 1
      settle()
    })
  })
  let gathered: Buffer[] = []
  const flush = () => {
    const batch = gathered.length === 1 ? (gathered[0] ?? Buffer.alloc(0)) : Buffer.concat(gathered)
    const merged = gathered.length
    gathered = []
    sent += 1
    const position = sent
    for (const peer of peers) peer.send(batch)
    file.write(batch, () => {
      synced = Math.max(synced, position)
      settle()
    })
    if (merged > 1) mergeTail(frames, merged)
  }
  return (frame, reply) => {
    frames.push({ frame, reply })
    gathered.push(frame)
    if (gathered.length === 1) setImmediate(flush)
  }
}

/** Frames of one batch are acknowledged together. */
function mergeTail(
  frames: { readonly frame: Buffer; readonly reply: (frame: Buffer) => void }[],
  count: number,
): void {
  const tail = frames.splice(frames.length - count, count)
  const replies = tail.map(
    ({ frame, reply }) =>
      () =>
        reply(idsOf(frame)),
  )
  frames.push({
    frame: Buffer.concat(tail.map(({ frame }) => frame)),
    reply: () => {
      for (const reply of replies) reply()
    },
  })
}

function idsOf(frame: Buffer): Buffer {
  const ids: number[] = []
  readFrame(frame, (id) => ids.push(id))
  const ack = Buffer.allocUnsafe(ids.length * 4)
  ids.forEach((id, i) => ack.writeUInt32LE(id, i * 4))
  return ack
}

/** The baseline's three processes and its client. */
export class Baseline {
  readonly pids = new Map<string, number>()
  readonly #directory: string
  readonly #children: ChildProcess[] = []
  readonly #waiting = new Map<number, () => void>()
  #socket: WebSocket | undefined
  #nextId = 0
  #gathered: Buffer[] = []

  private constructor(directory: string) {
    this.#directory = directory
  }

  static async open(options: {
    readonly directory: string
    readonly basePort: number
    readonly entry: string
  }): Promise<Baseline> {
    const baseline = new Baseline(options.directory)
    rmSync(options.directory, { recursive: true, force: true })
    const ports = [3, 2, 1].map((n) => options.basePort + n)
    const [followers, leader] = [ports.slice(0, 2), ports[2] ?? 0]
    for (const port of followers) baseline.#start(options.entry, port, [])
    await baseline.#listening(followers)
    baseline.#start(options.entry, leader, followers)
    await baseline.#listening([leader])
    await baseline.#connect(leader)
    return baseline
  }

  #start(entry: string, port: number, peers: readonly number[]): void {
    const name = `b${port}`
    const args = [entry, 'baseline-member', `${port}`, peers.join(','), `${this.#directory}/${name}`]
    const child = start({ path: process.execPath, args, name, directory: this.#directory })
    this.#children.push(child)
    this.pids.set(peers.length > 0 ? 'leader' : `follower ${this.#children.length}`, pidOf(child))
  }

  #listening(ports: readonly number[]): Promise<void> {
    return until('the baseline listens', async () =>
      (await Promise.all(ports.map((port) => isListening(port)))).every((isUp) => isUp),
    )
  }

  #connect(port: number): Promise<void> {
    const socket = new WebSocket(`ws://127.0.0.1:${port}`, socketOptions)
    this.#socket = socket
    socket.on('upgrade', (response) => response.socket.setNoDelay(true))
    socket.on('message', (frame: Buffer) => {
      for (let at = 0; at < frame.length; at += 4) {
        const id = frame.readUInt32LE(at)
        const done = this.#waiting.get(id)
        this.#waiting.delete(id)
        done?.()
      }
    })
    return new Promise((resolve, reject) => socket.on('open', resolve).on('error', reject))
  }

  put(value: Uint8Array): Promise<void> {
    return new Promise((resolve) => {
      const id = this.#nextId
      this.#nextId = (id + 1) >>> 0
      this.#waiting.set(id, resolve)
      const item = Buffer.allocUnsafe(8 + value.length)
      item.writeUInt32LE(id, 0)
      item.writeUInt32LE(value.length, 4)
      item.set(value, 8)
      this.#gathered.push(item)
      if (this.#gathered.length === 1) setImmediate(() => this.#flush())
    })
  }

  #flush(): void {
    const frame = Buffer.concat(this.#gathered)
    this.#gathered = []
    this.#socket?.send(frame)
  }

  async close(): Promise<void> {
    this.#socket?.terminate()
    for (const child of this.#children) await end(child)
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
