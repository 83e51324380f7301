/** Reads information about sockets that the kernel has and Node does not expose. */
import { fstatSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Server, Socket } from 'node:net'

export interface SendQueue {
  /** True if the peer has acknowledged everything. */
  readonly isEmpty: boolean
  /**
   * This count and `probes` start at the peer's last acknowledgement. Window probes are sent while the peer's
   * receive window is full.
   */
  readonly retransmissions: number
  readonly probes: number
}

/**
 * Returns the socket's file descriptor. This relies on a Node internal, so callers must cope with undefined.
 */
export function descriptorOf(socket: Server | Socket): number | undefined {
  const { _handle: handle } = socket as { _handle?: { fd?: unknown } } // unsafe: not in Node's types
  return typeof handle?.fd === 'number' && handle.fd >= 0 ? handle.fd : undefined
}

/** The socket beneath an accepted TLS socket. Returns any other socket itself. */
export function tcpSocketOf(socket: Socket): Socket {
  const { _parent: parent } = socket as { _parent?: Socket | null } // unsafe: not in Node's types
  return parent ?? socket
}

export function inodeOf(socket: Socket): number | undefined {
  const descriptor = descriptorOf(socket)
  return descriptor === undefined ? undefined : fstatSync(descriptor).ino
}

/** The TCP sockets of this network namespace, by inode. */
export async function readSendQueues(): Promise<ReadonlyMap<number, SendQueue>> {
  const queues = new Map<number, SendQueue>()
  for (const row of (await Promise.all(['tcp', 'tcp6'].map(rowsOf))).flat()) {
    const [, , , , queued = '', , retransmitted = '', , probes, inode] = row.trim().split(/ +/, 10)
    queues.set(Number(inode), {
      isEmpty: Number.parseInt(queued, 16) === 0,
      retransmissions: Number.parseInt(retransmitted, 16),
      probes: Number(probes),
    })
  }
  return queues
}

async function rowsOf(table: string): Promise<readonly string[]> {
  try {
    return (await readFile(`/proc/self/net/${table}`, 'latin1')).split('\n').slice(1, -1)
  } catch {
    return [] // The system is not Linux, or has no IPv6.
  }
}
