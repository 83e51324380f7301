import t, { type Test } from 'tap'
import { silentLog } from '../../lib/platform/log.ts'
import { createNodeDisk } from '../../lib/platform/node/disk.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { type LogReader, LogSource } from '../streaming/logs.ts'
import { openLogFiles } from './log-files.ts'

const files = createNodeFiles()

/** A followed log whose first line has been read. The test decides when the watch fires. */
async function followedLog(t: Test) {
  const path = `${t.testdir()}/0.log`
  const warnings: unknown[] = []
  let notify = () => {}
  let hasExited = false
  const watch: typeof files.watch = (_, onChange) => {
    notify = onChange
    return { close: () => {} }
  }
  const log = {
    ...silentLog,
    warn: (_: string, fields: unknown) => {
      warnings.push(fields)
    },
  }
  const reader: LogReader = {
    openLog: (id, onChange) => openLogFiles({ files: { ...files, watch }, log }, id, onChange),
    state: async () => ({ state: hasExited ? 'exited' : 'running' }),
  }
  const write = (line: string, suffix = '') =>
    files.write(path + suffix, `2026-01-01T00:00:00Z stdout F ${line}\n`, { append: true })
  write('first')
  const unlimited = { tailLines: undefined, limitBytes: undefined, sinceMs: undefined }
  const source = new LogSource(reader, path, { isFollowed: true, hasTimestamps: false, ...unlimited })
  const read = async () => new TextDecoder().decode(await source.read()).replaceAll('\n', '')
  await read()
  const rest = async (): Promise<string> => {
    hasExited = true
    const text = await read()
    return text && text + (await rest())
  }
  const rename = () => files.rename(path, `${path}.1`)
  return { path, warnings, write, read, rest, rename, notify: () => notify() }
}

t.test('no line is lost when the log is rotated twice between two reads', async (t) => {
  const { write, rename, rest } = await followedLog(t)
  for (const line of 'ab') {
    write(line)
    rename()
  }
  write('c')
  t.equal(await rest(), 'abc')
})

t.test('the old file is followed until the writer uses the new one', async (t) => {
  const { path, write, rename, read, rest, notify } = await followedLog(t)
  for (const step of [rename, () => files.write(path, '')]) {
    step()
    const reading = read()
    await new Promise(setImmediate)
    write('late', '.1')
    notify()
    t.equal(await reading, 'late')
  }
  write('new')
  t.equal(await rest(), 'new')
})

t.test('a stalled client holds five files, and what it misses is logged', async (t) => {
  const { write, rename, rest, notify, warnings } = await followedLog(t)
  write('a')
  for (const line of 'bcdefg') {
    rename()
    write(line)
    notify()
  }
  t.equal(await rest(), 'adefg')
  t.match(warnings, [{ skippedFiles: 2 }])
})

t.test('a truncated log is read from its start, and a deleted one to its end', async (t) => {
  const { path, write, rest } = await followedLog(t)
  const file = createNodeDisk().open(path)
  file.truncate(0)
  file.close()
  write('a')
  files.remove(path)
  t.equal(await rest(), 'a')
})
