/**
 * A connection to a program that listens on a pod's own loopback, which no address outside reaches: `nc` in
 * the pod's network namespace, its standard streams for the bytes. Each such connection costs a process.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import type { PodConnection } from '../../network/pod-network.ts'

const connectSeconds = 10

/**
 * Connects to a port of 127.0.0.1 in the namespace that a file holds. Resolves at once: whether somebody
 * listens shows when reading. @throws Error from `read` when `nc` failed
 */
export function connectInside(networkPath: string, port: number): PodConnection {
  const args = [
    `--net=${networkPath}`,
    'busybox',
    'nc',
    '-w',
    String(connectSeconds),
    '127.0.0.1',
    String(port),
  ]
  const child = spawn('nsenter', args, { stdio: ['pipe', 'pipe', 'pipe'] })
  const { stdin, stdout } = child
  const problem = problemOf(child)
  // A write to a process that has ended: `read` tells why.
  stdin.on('error', () => {})
  const chunks = stdout[Symbol.asyncIterator]()
  return {
    read: async () => {
      const next = await chunks.next()
      if (next.done !== true) return Uint8Array.from(Buffer.from(next.value))
      const found = await problem
      if (found !== undefined) throw new Error(found)
      return undefined
    },
    write: (bytes) =>
      new Promise((resolve) => {
        if (stdin.destroyed) resolve()
        else stdin.write(bytes, () => resolve())
      }),
    end: () => void stdin.end(),
    cancel: () => void child.kill('SIGKILL'),
  }
}

/** What `nc` complained of, once it has ended; undefined when it went well or was ended from here. */
async function problemOf(child: ChildProcess): Promise<string | undefined> {
  let complaint = ''
  child.stderr?.on('data', (bytes: Buffer) => {
    complaint = (complaint + bytes.toString()).slice(-1000)
  })
  return await new Promise((resolve) => {
    child.once('error', (error) => resolve(`nsenter could not be started: ${error.message}`))
    child.once('close', (code) => resolve(code === null || code === 0 ? undefined : complaint.trim()))
  })
}
