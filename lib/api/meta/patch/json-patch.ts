/**
 * JSON Patch (RFC 6902). Paths resolve only own properties. The total size of `copy` operations is limited,
 * because each one can double the document.
 *
 * Source: RFC 6902, RFC 6901; apiserver pkg/endpoints/handlers/patch.go (limits, error forms).
 */
import { parseJsonText, stringifyJson } from '../json-text.ts'
import { deepClone, deepEqual, isArray, isObject, setField, trusted } from '../json.ts'
import { ApiError, badRequest } from '../status.ts'

/** Larger patches are rejected with 413. */
export const jsonPatchOperationsMax = 10_000
/** The maximum total size of copied values, in JSON characters. */
export const jsonPatchCopiedMax = 3 * 1024 * 1024

interface Operation {
  readonly op: (typeof operations)[number]
  readonly path: string
  /** Empty unless `op` is move or copy. */
  readonly from: string
  readonly value: unknown
}

/** Wraps the document, so that the empty path can be handled like any other field. */
interface Root {
  readonly '': unknown
}

const operations = ['add', 'remove', 'replace', 'move', 'copy', 'test'] as const

function parseOperation(operation: unknown, index: number): Operation {
  const refuse = (problem: string) => badRequest(`error decoding patch: operation ${index} ${problem}`)
  if (!isObject(operation)) throw refuse('is not an object')
  const { path, value } = operation
  const op = operations.find((known) => known === operation['op'])
  if (op === undefined) throw refuse(`has an unexpected kind: ${JSON.stringify(operation['op'])}`)
  if (!isPath(path)) throw refuse(`(${op}) has no path that begins with "/"`)
  const from = op === 'move' || op === 'copy' ? operation['from'] : ''
  if (!isPath(from)) throw refuse(`(${op}) has no "from"`)
  if ((op === 'add' || op === 'replace') && !Object.hasOwn(operation, 'value'))
    throw refuse(`(${op}) has no value`)
  return { op, path, from, value }
}

function isPath(text: unknown): text is string {
  return typeof text === 'string' && (text === '' || text.startsWith('/'))
}

function parseOperations(patch: unknown): readonly Operation[] {
  if (!isArray(patch)) {
    throw badRequest(
      'error decoding patch: json: cannot unmarshal object into Go value of type jsonpatch.Patch',
    )
  }
  if (patch.length > jsonPatchOperationsMax) {
    throw new ApiError({
      kind: 'Status',
      apiVersion: 'v1',
      metadata: {},
      status: 'Failure',
      message: `Request entity too large: The allowed maximum operations in a JSON patch is ${jsonPatchOperationsMax}, got ${patch.length}`,
      reason: 'RequestEntityTooLarge',
      code: 413,
    })
  }
  return patch.map(parseOperation)
}

function rejected(cause: string): ApiError {
  return new ApiError({
    kind: 'Status',
    apiVersion: 'v1',
    metadata: {},
    status: 'Failure',
    message: `the server rejected our request due to an error in our request: ${cause}`,
    reason: 'Invalid',
    code: 422,
  })
}

/** The parent container of a path and the key within it. */
interface Location {
  readonly parent: Record<string, unknown> | unknown[]
  readonly key: string
}

function locate(root: Root, path: string): Location | undefined {
  const steps = path.split('/').map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'))
  const key = steps.pop() ?? ''
  let parent: unknown = root
  for (const step of steps) parent = valueAt(parent, step)
  return Array.isArray(parent) || isObject(parent) ? { parent, key } : undefined
}

function valueAt(parent: unknown, key: string): unknown {
  if (isArray(parent)) return parent[indexOf(key, parent.length) ?? parent.length]
  return isObject(parent) && Object.hasOwn(parent, key) ? parent[key] : undefined
}

/** Parses a list index. `-` is one past the end, and negative indexes count from the end. */
function indexOf(key: string, length: number): number | undefined {
  if (key === '-') return length
  if (!/^-?\d{1,9}$/.test(key)) return undefined
  const index = Number(key) < 0 ? Number(key) + length : Number(key)
  return index < 0 || index > length ? undefined : index
}

function add({ parent, key }: Location, value: unknown): boolean {
  if (!Array.isArray(parent)) {
    setField(parent, key, value)
    return true
  }
  const index = indexOf(key, parent.length + (key.startsWith('-') && key !== '-' ? 1 : 0))
  if (index === undefined || index > parent.length) return false
  parent.splice(index, 0, value)
  return true
}

function remove({ parent, key }: Location): boolean {
  if (Array.isArray(parent)) {
    const index = key === '-' ? undefined : indexOf(key, parent.length)
    if (index === undefined || index >= parent.length) return false
    parent.splice(index, 1)
    return true
  }
  return Object.hasOwn(parent, key) && delete parent[key]
}

/** Applies operations in order to a private copy of the document. */
class Patcher {
  readonly #root: Root
  #copiedBytes = 0

  constructor(document: unknown) {
    this.#root = { '': document }
  }

  get document(): unknown {
    return this.#root['']
  }

  apply({ op, path, from, value }: Operation): void {
    switch (op) {
      case 'add':
        this.#add(op, path, deepClone(value))
        return
      case 'remove':
        this.#remove(op, path)
        return
      case 'replace':
        this.#replace(path, deepClone(value))
        return
      case 'move': {
        if (path.startsWith(`${from}/`))
          throw rejected(`move operation does not apply: ${path} is within ${from}`)
        const moved = this.#valueOf(op, from)
        if (path === from) return
        this.#remove(op, from)
        this.#add(op, path, moved)
        return
      }
      case 'copy':
        this.#add(op, path, this.#copyOf(from))
        return
      case 'test':
        if (!deepEqual(this.#valueOrNull(op, path), value ?? null))
          throw new PatchTestFailed(rejected(`testing value ${path} failed: test failed`).status)
    }
  }

  #locate(op: string, path: string): Location {
    const location = locate(this.#root, path)
    if (!location) throw missing(op, path)
    return location
  }

  #valueOf(op: string, path: string): unknown {
    const { parent, key } = this.#locate(op, path)
    const value = valueAt(parent, key)
    if (value === undefined) throw missing(op, path)
    return value
  }

  #add(op: string, path: string, value: unknown): void {
    if (!add(this.#locate(op, path), value)) throw missing(op, path)
  }

  #remove(op: string, path: string): void {
    if (!remove(this.#locate(op, path))) throw missing(op, path)
  }

  /** Kubernetes deviates from the RFC: a missing key reads as null, so it can be replaced or copied. */
  #valueOrNull(op: string, path: string): unknown {
    const { parent, key } = this.#locate(op, path)
    return isArray(parent) ? this.#valueOf(op, path) : (valueAt(parent, key) ?? null)
  }

  #replace(path: string, value: unknown): void {
    this.#valueOrNull('replace', path)
    const { parent, key } = this.#locate('replace', path)
    if (Array.isArray(parent)) parent.splice(Number(key), 1, value)
    else setField(parent, key, value)
  }

  #copyOf(from: string): unknown {
    const text = stringifyJson(this.#valueOrNull('copy', from))
    this.#copiedBytes += text.length
    if (this.#copiedBytes > jsonPatchCopiedMax)
      throw rejected(
        `Unable to complete the copy, the accumulated size increase of copy is ${this.#copiedBytes}, exceeding the limit ${jsonPatchCopiedMax}`,
      )
    return parseJsonText(text)
  }
}

function missing(op: string, path: string): ApiError {
  return rejected(`${op} operation does not apply: doc is missing path: ${path}: missing value`)
}

/**
 * Returns a patched copy of the document.
 * @throws ApiError 400 for a malformed patch, 413 for too many operations, 422 if an operation fails
 */
export function applyJsonPatch<T>(document: T, patch: unknown): T {
  const application = new Patcher(deepClone(document))
  for (const operation of parseOperations(patch)) application.apply(operation)
  return trusted<T>(application.document)
}

/** A `test` operation has found another value. */
export class PatchTestFailed extends ApiError {}
