/**
 * Ends a connection whose peer has been silent for about 45 s, as Kubernetes' clients do. Every TCP socket
 * that Skedia accepts or dials passes through `watchPeer`. A peer can fall silent in three ways:
 *
 * - Its machine is lost while the connection is idle. TCP keepalive finds that.
 * - Its machine is lost while data is in flight. The kernel then sends no keepalive, and retransmits for 15
 *   minutes. Node cannot set TCP_USER_TIMEOUT, so on Linux the retransmissions are read from /proc.
 * - Its process is frozen, while its kernel goes on acknowledging. Only a ping finds that. Clients ping the
 *   servers that they wait for. Servers demand no answer, because a user may suspend kubectl.
 *
 * If the peer's window is full, the kernel sends only window probes, at intervals that double up to 2
 * minutes. No call makes it probe sooner. A peer that had stopped reading more than about 6 s before it was
 * lost is therefore found later, after at most 6 minutes. The kernel alone would wait for 15 probes.
 *
 * Time is counted in checks, so a pause of this process is not held against its peers.
 */
import type { Socket } from 'node:net'
import type { Clock } from '../../clock.ts'
import { stretchMs } from '../../timeouts/slowdown.ts'
import { createNodeClock } from '../clock.ts'
import { inodeOf, readSendQueues, tcpSocketOf } from './kernel-sockets.ts'

/** The silence before a ping or the first keepalive probe. This and the timeout are client-go's values. */
export const idleBeforePingMs = 30_000
export const pingTimeoutMs = 15_000
const checkEveryMs = 5000
/**
 * The kernel's table is read only every few checks, because a read costs about 10 ms however few sockets
 * there are.
 */
const checksPerTableRead = 3
/**
 * The retransmission timeout starts at 200 ms or more and doubles, so this many retransmissions take at least
 * 25 s.
 */
const retransmissionsMax = 7
/** The limit on unanswered window probes. A live peer answers every probe, but a link may lose one or two. */
const probesMax = 3

/**
 * Makes the peer send something on the connection, or calls `onAlive` if it has shown life in another way.
 */
export type Ping = (onAlive: () => void) => void

interface Peer {
  ping: Ping | undefined
  prompt?: () => void
  readBytes: number
  /** The socket's `bytesWritten` at the last check. */
  writtenBytes?: number
  /** The time since the peer last sent data, rounded up to a check. */
  silentMs: number
  /** The value of `silentMs` when the peer last answered a ping outside the connection. */
  aliveAtMs: number
  /** The socket's `bytesWritten` when its send queue was last found empty. */
  acknowledgedBytes: number
  /** A window probe was unanswered at the last read of the table. The first probes take only a second. */
  hasMissedProbe?: boolean
}

/** The sockets of this thread share one timer, and one read of the kernel's table. */
const peers = new Map<Socket, Peer>()
let timer: NodeJS.Timeout | undefined

/** Destroys the socket with ETIMEDOUT when its peer is silent. Another call replaces or removes the ping. */
export function watchPeer(socket: Socket, ping?: Ping): void {
  if (socket.destroyed) return
  if (!peers.has(socket))
    socket.setKeepAlive(true, idleBeforePingMs).once('close', () => peers.delete(socket))
  peers.set(socket, { ping, readBytes: socket.bytesRead, silentMs: 0, aliveAtMs: 0, acknowledgedBytes: 0 })
  timer ??= startChecks()
}

/**
 * Registers a prompt for a watched socket that may keep sending to a peer that has nothing to send back.
 * `prompt` makes the peer answer, which is far cheaper than reading the kernel's table. A missing answer
 * alone does not close the connection.
 */
export function promptPeer(socket: Socket, prompt: () => void): void {
  const peer = peers.get(socket) ?? peers.get(tcpSocketOf(socket))
  if (peer) peer.prompt = prompt
}

function startChecks(): NodeJS.Timeout {
  const clock = createNodeClock()
  let checksSinceRead = 0
  return setInterval(() => {
    for (const [socket, peer] of peers) {
      if (socket.bytesRead !== peer.readBytes)
        Object.assign(peer, { readBytes: socket.bytesRead, silentMs: 0, aliveAtMs: 0, hasMissedProbe: false })
      peer.silentMs += checkEveryMs
      // Do not prompt on an idle socket. TCP keepalive checks that socket, and a prompt in flight would
      // suspend the keepalive.
      if (peer.silentMs === idleBeforePingMs && socket.bytesWritten !== peer.writtenBytes) peer.prompt?.()
      peer.writtenBytes = socket.bytesWritten
      checkProcess(socket, peer, clock)
    }
    checksSinceRead += 1
    const suspects = checksSinceRead < checksPerTableRead ? [] : [...peers].filter(isSuspect)
    if (suspects.length === 0) return
    checksSinceRead = 0
    void checkMachines(suspects)
  }, checkEveryMs).unref()
}

function checkProcess(socket: Socket, peer: Peer, clock: Clock): void {
  const waitedMs = peer.silentMs - peer.aliveAtMs - idleBeforePingMs
  if (peer.ping === undefined || waitedMs < 0) return
  if (waitedMs === 0)
    peer.ping(() => {
      peer.aliveAtMs = peer.silentMs
    })
  else if (waitedMs >= stretchMs(pingTimeoutMs, clock.slowdown())) abandon(socket)
}

/**
 * Whether to look the socket up in the kernel's table: it may have unacknowledged data, and the peer has had
 * one check's time to answer a ping or a prompt.
 */
function isSuspect([socket, { silentMs, acknowledgedBytes }]: [Socket, Peer]): boolean {
  return (
    silentMs > idleBeforePingMs &&
    socket.remotePort !== undefined &&
    socket.bytesWritten !== acknowledgedBytes
  )
}

async function checkMachines(suspects: readonly [Socket, Peer][]): Promise<void> {
  const before = suspects.map(([socket, peer]) => ({
    socket,
    peer,
    sentBytes: socket.bytesWritten - socket.writableLength,
  }))
  const queues = await readSendQueues()
  for (const { socket, peer, sentBytes } of before) {
    const inode = inodeOf(socket)
    const queue = inode === undefined ? undefined : queues.get(inode)
    if (queue === undefined) continue
    const { isEmpty, retransmissions, probes } = queue
    if (isEmpty) peer.acknowledgedBytes = sentBytes
    else if (retransmissions + probes >= retransmissionsMax || (peer.hasMissedProbe && probes >= probesMax))
      abandon(socket)
    peer.hasMissedProbe = !isEmpty && probes > 0
  }
}

function abandon(socket: Socket): void {
  const error = Object.assign(new Error('the peer has stopped responding'), { code: 'ETIMEDOUT' })
  // Add an error listener first, because the socket beneath a TLS connection may have none.
  socket.once('error', () => {}).destroy(error)
}
