/**
 * Connects to a server that listens only on a pod's loopback interface, over IPv4 or IPv6. Each connection
 * uses a relay in the pod's network namespace.
 */
import { spawn } from 'node:child_process'
import { PassThrough } from 'node:stream'
import type { PodConnection } from '../../network/pod-network.ts'
import relay from './inside-connection.pl' with { type: 'text' }

/** @throws Error if nothing listens there */
export async function connectInside(networkPath: string, port: number): Promise<PodConnection> {
  const args = [`--net=${networkPath}`, 'env', 'LC_ALL=C', 'perl', '-e', relay, String(port)]
  const child = spawn('nsenter', args)
  const { stdin, stdout, stderr } = child
  // EPIPE: the server has closed the connection, which `read` reports.
  stdin.on('error', () => {})
  // Node discards the output of a child that exits before anything reads it.
  const output = stdout.pipe(new PassThrough())
  const report = await new Promise<string>((resolve) => {
    let text = ''
    child.once('error', (error) => resolve(`nsenter could not be started: ${error.message}`))
    stderr.on('data', (bytes: Buffer) => {
      text += bytes.toString()
    })
    stderr.once('end', () => resolve(text.trim()))
  })
  const cancel = (): void => {
    child.kill('SIGTERM')
    stdin.destroy()
    stdout.destroy()
    output.end()
  }
  if (report !== 'ok') {
    cancel()
    throw new Error(report)
  }
  const chunks = output[Symbol.asyncIterator]()
  return {
    read: async () => {
      const next = await chunks.next()
      return next.done === true ? undefined : Uint8Array.from(Buffer.from(next.value))
    },
    write: (bytes) =>
      new Promise((resolve) => {
        if (stdin.destroyed) resolve()
        else stdin.write(bytes, () => resolve())
      }),
    end: () => {
      stdin.end()
    },
    cancel,
  }
}
