/**
 * Connects to a server that listens only on a pod's loopback interface, by running `nc` in the pod's network
 * namespace. Each connection uses one process.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import type { PodConnection } from '../../network/pod-network.ts'

const connectSeconds = 10

/** Returns immediately. If the connection fails, `read` throws. */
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
  // EPIPE: `read` reports the cause.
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

/** Waits for `nc` to exit and returns its error output; undefined if it succeeded or was cancelled. */
async function problemOf(child: ChildProcess): Promise<string | undefined> {
  let stderr = ''
  child.stderr?.on('data', (bytes: Buffer) => {
    stderr = (stderr + bytes.toString()).slice(-1000)
  })
  return await new Promise((resolve) => {
    child.once('error', (error) => resolve(`nsenter could not be started: ${error.message}`))
    child.once('close', (code) => resolve(code === null || code === 0 ? undefined : stderr.trim()))
  })
}
