/** Implements `Processes.bequeathSockets`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fstatSync, readdirSync } from 'node:fs'
import { createConnection } from 'node:net'
import type { Address } from '../network.ts'

/**
 * Passes all sockets to a cat(1) process, which keeps them open. It reads only the connection to `owner`, and
 * exits when that connection ends.
 */
export async function bequeathSockets(owner: Address): Promise<void> {
  const input = createConnection(owner)
  await once(input, 'connect')
  const sockets = readdirSync('/dev/fd')
    .map(Number)
    .filter((descriptor) => descriptor > 2 && isSocket(descriptor))
  const heir = spawn('cat', { cwd: '/', stdio: [input, 'ignore', 'ignore', ...sockets] })
  input.destroy()
  await once(heir, 'spawn')
}

function isSocket(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).isSocket()
  } catch {
    return false // that of the listing itself, which is closed by now
  }
}
