/**
 * Records what a program does to the files under one directory, with strace. That covers LevelDB's native
 * code and threads as well as Node's. Lines on the program's standard output appear in the same order.
 */
import { execFile } from 'node:child_process'
import { createReadStream, rmSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'

/** Paths are relative to the directory. A write without a position appends. */
export type FileEvent =
  | { readonly type: 'create' | 'make-directory' | 'remove'; readonly path: string }
  | { readonly type: 'write'; readonly path: string; readonly bytes: Buffer; readonly position?: number }
  | { readonly type: 'truncate'; readonly path: string; readonly sizeBytes: number }
  | { readonly type: 'rename'; readonly path: string; readonly to: string }
  /** A sync covers what was written before it began, and counts only once it has ended. */
  | { readonly type: 'sync-begins'; readonly path: string; readonly thread: string }
  | { readonly type: 'sync-ends'; readonly thread: string }
  | { readonly type: 'output'; readonly text: string }

/** A name with a question mark does not exist on every architecture. */
const systemCalls =
  'openat,write,pwrite64,ftruncate,fsync,fdatasync,?rename,?renameat,?unlink,unlinkat,?rmdir,?mkdir,mkdirat'

/** Runs a Node program to its end. @throws if it fails */
export async function traceFiles(directory: string, args: readonly string[]): Promise<readonly FileEvent[]> {
  const log = `${directory}.strace`
  const options = ['-f', '-qq', '-y', '-xx', '-s', `${2 ** 24}`, '--seccomp-bpf', '-e', 'signal=none']
  const command = [...options, '-e', `trace=${systemCalls}`, '-o', log, process.execPath, ...args]
  await promisify(execFile)('strace', command, { env: { ...process.env, UV_USE_IO_URING: '0' } })
  const events: FileEvent[] = []
  const unfinished = new Map<string, string>()
  for await (const line of createInterface(createReadStream(log))) {
    const [, thread = '', resumed, rest = ''] = /^(\d+) +(<\.\.\. \w+ resumed>)?(.*)$/.exec(line) ?? []
    const call = resumed ? `${unfinished.get(thread)}${rest}` : rest
    if (!resumed && /^f(data)?sync\(/.test(call)) {
      const path = relative(directory, stringsOf(call)[0])
      if (path !== undefined) events.push({ type: 'sync-begins', path, thread })
    }
    if (call.endsWith(' <unfinished ...>')) unfinished.set(thread, call.slice(0, call.lastIndexOf(' <')))
    else events.push(...eventsOf(call, { directory, thread }))
  }
  rmSync(log)
  return events
}

/** The quoted arguments of a call and the paths of its file descriptors, which strace prints in hex. */
function stringsOf(call: string): readonly Buffer[] {
  const strings = call.replace(/AT_FDCWD<[^>]*>/g, '').matchAll(/"([^"]*)"|<(\\x[^>]*)>/g)
  return Array.from(strings, ([, text, path]) =>
    Buffer.from((text ?? path ?? '').replaceAll('\\x', ''), 'hex'),
  )
}

function relative(directory: string, bytes: Buffer | undefined): string | undefined {
  const path = `${bytes}/`
  const isInside = path.startsWith(`${directory}/`) && !path.endsWith(' (deleted)/')
  return isInside ? path.slice(directory.length + 1, -1) : undefined
}

function eventsOf(call: string, { directory, thread }: Record<'directory' | 'thread', string>): FileEvent[] {
  const name = call.slice(0, call.indexOf('('))
  const [, lastArgument, result] =
    /(\d*)\) += (-?\d+)[^=]*$/.exec(call.slice(call.lastIndexOf(',') + 1)) ?? []
  const [first, second = Buffer.alloc(0)] = stringsOf(call)
  if (call.startsWith('write(1<')) return [{ type: 'output', text: second.toString().trim() }]
  const path = relative(directory, first)
  if (path === undefined || !(Number(result) >= 0)) return []
  switch (name) {
    case 'openat':
      return [
        ...(call.includes('O_CREAT') ? [{ type: 'create', path } as const] : []),
        ...(call.includes('O_TRUNC') ? [{ type: 'truncate', path, sizeBytes: 0 } as const] : []),
      ]
    case 'write':
      return [{ type: 'write', path, bytes: second.subarray(0, Number(result)) }]
    case 'pwrite64':
      return [
        { type: 'write', path, bytes: second.subarray(0, Number(result)), position: Number(lastArgument) },
      ]
    case 'ftruncate':
      return [{ type: 'truncate', path, sizeBytes: Number(lastArgument) }]
    case 'fsync':
    case 'fdatasync':
      return [{ type: 'sync-ends', thread }]
    case 'rename':
    case 'renameat':
      return [{ type: 'rename', path, to: relative(directory, second) ?? '' }]
    case 'mkdir':
    case 'mkdirat':
      return [{ type: 'make-directory', path }]
    default:
      return [{ type: 'remove', path }]
  }
}
