/**
 * Gives the library Node's own globals and modules, whatever the user's tests replace: timers, clocks, jsdom's classes,
 * and stubs of `fs` or `child_process`. The library's chunks see these values in place of the process's, and nothing
 * changes for the tests. `lib/platform/node/mocks.ts` refuses what cannot be isolated in this way.
 */
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)

const builtIns = [
  'child_process',
  'crypto',
  'dgram',
  'fs',
  'http',
  'http2',
  'https',
  'net',
  'os',
  'readline',
  'tls',
]
const timerNames = ['Timeout', 'Interval', 'Immediate'].flatMap((kind) => [`set${kind}`, `clear${kind}`])

/** Call it when the package is imported. `globals` is keyed by name, and `modules` by specifier. */
export function captureScope() {
  const timers = require('node:timers')
  const present = Object.fromEntries(timerNames.map((name) => [name, timers[name]]))
  const realTimers = Object.fromEntries(timerNames.map((name) => [name, unfaked(timers, name)]))
  // Node's own modules keep the timers that they find when they are first loaded.
  Object.assign(timers, realTimers)
  try {
    const globals = { ...realTimers, ...findGlobals() }
    // Most chunks load later, when a test may have stubbed these modules.
    const modules = new Map(builtIns.map((name) => [`node:${name}`, copyOf(require(`node:${name}`))]))
    for (const name of ['msgpackr', 'ws'])
      modules.set(name, loadPrivately(require.resolve(name), { globals, modules }))
    return { globals, modules }
  } finally {
    Object.assign(timers, present)
  }
}

function copyOf(module) {
  return Object.defineProperties({}, Object.getOwnPropertyDescriptors(module))
}

/** Loads a CommonJS file of a dependency that is not bundled, as a separate instance that sees the library's scope. */
function loadPrivately(file, { globals, modules }, loaded = new Map()) {
  if (!file.startsWith('/')) return require(file) // Bun has a built-in `ws`.
  if (loaded.has(file)) return loaded.get(file).exports
  const module = { exports: {} }
  loaded.set(file, module)
  const ordinary = createRequire(file)
  const scoped = (name) =>
    name.startsWith('.')
      ? loadPrivately(ordinary.resolve(name), { globals, modules }, loaded)
      : (modules.get(`node:${name}`) ?? ordinary(name))
  const text = require('node:fs').readFileSync(file, 'utf8')
  const script = `({ ${Object.keys(globals)} }) => function (module, exports, require, __filename) {${text}\n}`
  require('node:vm').runInThisContext(script, file)(globals)(module, module.exports, scoped, file)
  return module.exports
}

function findGlobals() {
  // Under Jest and vitest's vm pools, this file runs in a context with a `process` of its own.
  const process = require('node:vm').runInThisContext('process')
  const { performance } = require('node:perf_hooks')
  const { URL, URLSearchParams } = require('node:url')
  const { Buffer } = require('node:buffer')
  const { TextDecoder, TextEncoder, transferableAbortController } = require('node:util')
  // Bun has only a stub of this function, and Deno may lack it.
  const hasOwnController = !process.versions.bun && transferableAbortController !== undefined
  // jsdom and fake timers may have replaced these classes already, but objects that Node creates still lead to them.
  const controller = hasOwnController ? transferableAbortController() : new AbortController()
  const Date = require('node:fs').statSync('/').mtime.constructor
  // A spy hides the method of the prototype. In Bun, the prototype has none.
  const now = Object.getPrototypeOf(performance).now ?? performance.now
  return {
    queueMicrotask: unfaked(globalThis, 'queueMicrotask'),
    process: pinned(process, {
      nextTick: unfaked(process, 'nextTick'),
      hrtime: unfaked(process, 'hrtime'),
      platform: process.platform,
      execPath: process.execPath,
    }),
    Date: pinned(Date, { now: () => new Date().getTime() }),
    performance: pinned(performance, { now: now.bind(performance) }),
    AbortController: controller.constructor,
    AbortSignal: controller.signal.constructor,
    Uint8Array: Object.getPrototypeOf(Buffer.prototype).constructor,
    ArrayBuffer: Buffer.alloc(0).buffer.constructor,
    ...{ URL, URLSearchParams, TextDecoder, TextEncoder },
  }
}

/** The fake timers of vitest and sinon keep each function that they replace on their clock. */
function unfaked(owner, name) {
  return owner[name].clock?.[`_${name}`] ?? owner[name]
}

/** A view of `target` in which no stub can replace these members. */
function pinned(target, members) {
  return new Proxy(target, { get: (_, name) => (Object.hasOwn(members, name) ? members : target)[name] })
}
