/**
 * Detects mocks in a user's tests that replace parts of Node itself. `bin/library-scope.js` isolates the
 * library from all other mocks. Each function throws an Error that names the mock and says how to avoid it.
 */
import { existsSync } from 'node:fs'
import { messageOf } from '../assert.ts'
import { fetchText } from '../connections/http-text.ts'
import type { Platform } from '../platform.ts'

/**
 * Refuses the fake timers of node:test. They are recognized as bound functions, and give no access to the
 * real timers that they replace.
 */
export function requireRealTimers({ isVirtual }: { readonly isVirtual: boolean }): void {
  const needed = isVirtual ? [setImmediate] : [setImmediate, setTimeout]
  if (needed.some(({ name }) => name.startsWith('bound ')))
    throw new Error('skedia was imported under fake timers; import it before mock.timers.enable()')
  if (!isVirtual) requireRealNextTick()
}

/** Node's sockets hang under a fake `process.nextTick`, unless the fake clock advances by itself. */
export function requireRealNextTick(): void {
  // Use `globalThis.process`, because in the library the bare name `process` always has the real `nextTick`.
  const clock: { attachedInterval?: unknown } | undefined = Reflect.get(globalThis.process.nextTick, 'clock')
  if (clock !== undefined && clock.attachedInterval === undefined)
    throw new Error(
      "fake timers have replaced process.nextTick, which Node's sockets need; leave it out, as with sinon.useFakeTimers({ toNotFake: ['nextTick'] })",
    )
}

/**
 * Detects mocks of the file system and of HTTP. It looks for a file that must exist, and sends a request to a
 * listener in this process.
 */
export async function requireRealIo(platform: Platform): Promise<void> {
  if (!existsSync(process.execPath))
    throw new Error('node:fs is mocked, as by mock-fs; start the cluster before you mock the file system')
  const host = '127.0.0.1'
  const timeoutMs = 30_000
  const handler = { request: async () => ({ status: 200, headers: {}, body: 'skedia' }) }
  const listener = await platform.network.listenHttp({ address: { host, port: 0 }, tls: undefined, handler })
  const client = platform.network.httpClient({ connectTimeoutMs: timeoutMs })
  const url = `http://${host}:${listener.address.port}`
  const answer = await fetchText(platform, client, { url, timeoutMs }).then(({ text }) => text, messageOf)
  client.close()
  await listener.close()
  if (answer !== 'skedia')
    throw new Error(
      `requests to ${host} fail, as under nock or msw: ${answer}\n  fix: let them pass, as with nock.enableNetConnect('${host}')`,
    )
}
