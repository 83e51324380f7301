/** Interprets what a user's client returns and throws, and recognizes its usual mistakes. */
import { createHook } from 'node:async_hooks'
import { codeOf, messageOf } from '../../../lib/platform/assert.ts'
import { showValue } from '../../../lib/platform/encoding/show-value.ts'
import { propertiesOf } from '../../../lib/platform/narrowing.ts'
import { clipped } from '../../../lib/trace/wording.ts'

/** An error in the user's client that no retry can cure. */
export class ClientMistake extends RangeError {}

/** The resources of `async_hooks` that stand for a request. Timers and the standard streams do not. */
const requestTypes = ['PROMISE', 'PROCESSWRAP', 'TCPWRAP', 'HTTPCLIENTREQUEST']

/**
 * Calls `perform`, and notices a missing `return` or `await`: the function has already finished, without a
 * result, while a request that it has started is still running.
 */
export async function callClient<T>(
  perform: () => T | Promise<T>,
): Promise<{ readonly result: T; readonly missing?: 'return' | 'await' }> {
  const running = new Set<number>()
  const hook = createHook({
    init: (id, type) => {
      if (requestTypes.includes(type)) running.add(id)
    },
    promiseResolve: (id) => {
      running.delete(id)
    },
  }).enable()
  let returned: T | Promise<T>
  try {
    returned = perform()
  } finally {
    hook.disable()
  }
  const hasStartedWork = running.size > 0
  // A query builder runs its query at each call of `then`, so turn it into a promise, which calls `then`
  // once.
  const work = Promise.resolve(returned)
  // In a race, a promise that has already settled wins against a later entry, which shows whether `work` has.
  const hasFinished = (await Promise.race([work, Promise.resolve(running)])) !== running
  const result = await work
  const isHandle =
    typeof propertiesOf(result).on === 'function' || (Array.isArray(result) && result.some(isPromise))
  if (!hasStartedWork || !hasFinished || (result !== undefined && !isHandle)) return { result }
  return { result, missing: isPromise(returned) ? 'await' : 'return' }
}

function isPromise(value: unknown): boolean {
  return typeof propertiesOf(value).then === 'function'
}

/**
 * `fetch`, `spawnSync` and some drivers return a failure instead of throwing it.
 * @throws Error if the result of a write is such a failure, whose outcome is then unknown
 */
export function throwIfFailure(result: unknown): void {
  if (result instanceof Error) throw result
  const {
    ok,
    acknowledged,
    error,
    pid,
    status,
    statusCode = status,
    exitCode = pid && status,
  } = propertiesOf(result)
  if (error instanceof Error) throw error
  if (typeof statusCode === 'number' && statusCode >= 300)
    throw new Error(`write returned a Response with the status ${statusCode}`)
  if (typeof exitCode === 'number' && exitCode !== 0)
    throw new Error(`write returned a process with the exit code ${exitCode}`)
  if (ok === false || ok === 0 || acknowledged === false || error)
    throw new Error(`write returned ${clipped(showValue(result), 100)}`)
}

/** The result of a read, sorted and without repetitions. @throws RangeError */
export function readValuesOf(found: Iterable<string | number>): readonly string[] {
  const isObject = typeof found === 'object' && found !== null
  const values = isObject && found[Symbol.iterator] ? [...found] : undefined
  if (values?.every((value) => typeof value !== 'object')) return [...new Set(values.map(String))].sort()
  const message = `a read must return a list of the stored values, as strings or numbers; found ${clipped(showValue(found), 100)}`
  // An object that is no list is worth a retry: it may be the error response of an application that is
  // starting.
  throw isObject && !values ? new RangeError(message) : new ClientMistake(message)
}

/** @throws ClientMistake if a read has none of the `written` values, but has one in quotes or the like */
export function requireUnchanged(found: readonly string[], written: ReadonlySet<string>): void {
  if (found.some((value) => written.has(value))) return
  const changed = found.find((value) => value.match(/\d+/g)?.some((digits) => written.has(digits)))
  if (changed !== undefined)
    throw new ClientMistake(
      `a read must return each value as it was written; found ${clipped(JSON.stringify(changed), 100)}`,
    )
}

/** Whether the error comes from the client's own code. `fetch` throws a TypeError too, but with a cause. */
export function isProgramError(error: unknown): boolean {
  if (String(propertiesOf(error).syscall).startsWith('spawn')) return true
  const isBuiltIn = [TypeError, ReferenceError, SyntaxError, RangeError].some((type) => error instanceof type)
  return isBuiltIn && propertiesOf(error).cause === undefined
}

/** Whether the error may be the application's refusal, and not a failure to reach the application. */
export function isResponse(error: unknown): boolean {
  const code = codeOf(propertiesOf(error).cause ?? error) ?? ''
  return !isProgramError(error) && !/^(ECONN|EHOST|ENET|ENOTFOUND|EAI_|EPIPE|ETIMEDOUT|UND_ERR)/.test(code)
}

/**
 * An error as one line. For a program, that is its `stderr`. For an error with a cause, as from `fetch` or
 * `waitFor`, it is the first line and the cause.
 */
export function errorText(error: unknown): string {
  const { cause, stderr } = propertiesOf(error)
  const own = String(stderr ?? '') || messageOf(error)
  const parts = 'cause' in propertiesOf(error) ? [own.split('\n')[0], cause && messageOf(cause)] : [own]
  const text = parts
    .filter(Boolean)
    .join(': ')
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim()
  return text.length > 400
    ? `${text.slice(0, 150)}…${text.slice(-250)}`
    : text || 'an error without a message'
}
