/**
 * Runs the bundle with V8's code cache, so that a process parses and compiles only what its earlier runs did not.
 * Each chunk is converted to a script when it is first loaded. A script's cache can grow over several runs, and the
 * library can give a script its own globals. Node's `enableCompileCache` allows neither.
 *
 * The caches are written at exit, next to the bundle, so a rebuild or reinstall removes them. Without write access
 * there is no cache. They hold only compiled code, which is used if the chunk's text still has the same checksum.
 */
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { pathToFileURL } from 'node:url'
import { deserialize, serialize } from 'node:v8'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'
import { captureScope } from './library-scope.js'
import { outdatedNodeProblem } from './node-version.js'

// `vi.mock('node:fs')` would replace an import in a linked package.
const { readdirSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } = createRequire(
  import.meta.url,
)('node:fs')

/** Runs differ, for example between a leader and a standby, so the first few all add to the cache. */
const runsToLearn = 4
/** Every command, Node version and set of V8 flags has its own cache. Beyond this, the least recently used are removed. */
const cachesBytesMax = 96 * 1024 * 1024
/** The exit code after a mistyped command, which gets no cache. */
const usageError = 64

/** The entries of one user share their chunks. */
const loaders = new Map()

/** Returns the exports of an entry in `directory`. Each user, a command or the library, has its own cache. */
export function loadBundle(directory, user, entry = 'main.js') {
  const nodeProblem = outdatedNodeProblem()
  if (nodeProblem) throw new Error(nodeProblem)
  const key = `${directory} ${user}`
  if (!loaders.has(key)) loaders.set(key, openBundle(directory, user))
  return loaders.get(key)(`./${entry}`)
}

function openBundle(directory, user) {
  const require = createRequire(`${directory}/main.js`)
  // V8 accepts only the code of its own version and flags. That code keeps the paths from which it was compiled, and
  // profiles and stack traces show them.
  const flags = process.execArgv.filter((arg) => /^--[\w-]+(=\d+)?$/.test(arg))
  const path = `${directory}/${crc32([directory, user, process.version, process.arch, ...flags].join(' '))}.cache`
  const cache = readCache(path)
  const loaded = new Map()
  const { globals, modules } = user === 'library' ? captureScope() : { globals: {}, modules: new Map() }
  let isComplete = cache.runs >= runsToLearn

  function load(name) {
    if (!name.startsWith('./')) return modules.get(name) ?? require(name)
    if (loaded.has(name)) return loaded.get(name).exports
    const file = `${directory}/${name.slice(2)}`
    const bytes = readChunk(file)
    const checksum = crc32(bytes)
    const cached = cache.chunks.get(name)
    const code = cached?.checksum === checksum ? cached.code : undefined
    cache.chunks.delete(name)
    const url = pathToFileURL(file).href
    const script = new Script(toScript(bytes.toString(), Object.keys(globals)), {
      filename: url,
      cachedData: code,
    })
    if (script.cachedDataRejected !== false) isComplete = false
    const loadLater = async (other) => (other.startsWith('./') ? load(other) : import(other))
    const exports = script.runInThisContext()(globals)(load, loadLater, { url })
    loaded.set(name, { checksum, script, exports, isRejected: script.cachedDataRejected === true })
    return exports
  }

  process.once('exit', (code) => {
    if (isComplete) markUsed(path)
    else if (code !== usageError) writeCache(path, loaded)
  })
  return load
}

function readChunk(file) {
  try {
    return readFileSync(file)
  } catch (error) {
    if (error.code === 'ENOENT')
      error.message = `cannot load ${file}: Skedia was rebuilt or removed, or node:fs is mocked, as by mock-fs`
    throw error
  }
}

/**
 * Rewrites the imports and exports that esbuild generates, and keeps every line number. Bindings are copied, which is
 * enough because chunks form no cycle and export no variable that changes. The script takes the values of `globalNames`
 * as an argument.
 */
export function toScript(module, globalNames = []) {
  const body = module
    .replace(/^import (?:(\{[^}]*\}|\w+) from )?(["'][^"']+["']);?$/gm, (_, names, from) =>
      names ? `const ${names.replaceAll(' as ', ': ')} = $load(${from});` : `$load(${from});`,
    )
    .replace(
      /^export (\{[^}]*\});$/m,
      (_, names) => `return ${names.replace(/(\S+) as ([^\s,]+)/g, '$2: $1')};`,
    )
    .replaceAll('import("./', '$loadLater("./')
    .replaceAll('await import(', 'await $loadLater(')
    .replaceAll('import.meta.url', '$meta.url')
  return `(({ ${globalNames} }) => (function ($load, $loadLater, $meta) { 'use strict'; ${body}\n}))`
}

/** V8 does not verify what it deserializes, so the file begins with a checksum. */
function readCache(path) {
  try {
    const bytes = readFileSync(path)
    if (bytes.readUInt32LE(0) === crc32(bytes.subarray(4))) return deserialize(bytes.subarray(4))
  } catch {
    // There is none yet.
  }
  return { runs: 0, chunks: new Map() }
}

/** Adds to what another process has written meanwhile. Of two versions of a chunk, the larger has more functions. */
function writeCache(path, loaded) {
  const part = `${path}.${process.pid}.cache`
  try {
    writeFileSync(part, '', { mode: 0o644, flag: 'wx' })
    const { runs, chunks } = readCache(path)
    for (const [name, { checksum, script, isRejected }] of loaded) {
      const code = script.createCachedData()
      const known = chunks.get(name)
      if (isRejected || known?.checksum !== checksum || code.length > known.code.length)
        chunks.set(name, { checksum, code })
    }
    const body = serialize({ runs: runs + 1, chunks })
    const header = Buffer.alloc(4)
    header.writeUInt32LE(crc32(body))
    writeFileSync(part, Buffer.concat([header, body]))
    renameSync(part, path)
    removeOldest(dirname(path))
  } catch (error) {
    // The installation is read-only, or the disk is full.
    if (error.code === 'ENOSPC' || error.code === 'EDQUOT') rmSync(part, { force: true })
  }
}

function markUsed(path) {
  try {
    utimesSync(path, new Date(), new Date())
  } catch {
    // The installation is read-only, or the cache has just been removed.
  }
}

function removeOldest(directory) {
  const caches = readdirSync(directory)
    .filter((name) => name.endsWith('.cache'))
    .map((name) => ({ path: `${directory}/${name}`, stats: statSync(`${directory}/${name}`) }))
  let totalBytes = 0
  for (const { path, stats } of caches.sort((a, b) => b.stats.mtimeMs - a.stats.mtimeMs)) {
    totalBytes += stats.size
    if (totalBytes > cachesBytesMax) rmSync(path, { force: true })
  }
}
