import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { createNodeFiles } from '../platform/node/files.ts'
import { createFileRecorder, recordBytesMax } from '../platform/node/recorder.ts'
import { preservingRecords, readRecords } from './records.ts'

t.test('a record survives a torn line, and keeps the newest events within its bound', async (t) => {
  const files = createNodeFiles()
  const directory = mkdtempSync(`${tmpdir()}/skedia-records-`)
  t.teardown(() => rmSync(directory, { recursive: true }))
  t.same(readRecords(files, `${directory}/missing`), [])
  files.write(`${directory}/m1.jsonl`, '{"type":"sta')
  const recorder = createFileRecorder(`${directory}/m1.jsonl`)
  for (let atMs = 1; atMs <= 8; atMs += 1) {
    recorder.record({ type: 'status', atMs, status: 'x'.repeat(recordBytesMax / 3) })
    while (readRecords(files, directory).at(-1)?.atMs !== atMs) await delay(5)
  }
  t.same(
    readRecords(files, directory).map(({ type, atMs }) => `${type} ${atMs}`),
    ['gap 4', 'status 5', 'status 6', 'status 7', 'status 8'],
  )
})

t.test(
  'what was recorded before and between checks outlasts them, and their own loss is marked',
  async (t) => {
    const files = createNodeFiles()
    const directory = mkdtempSync(`${tmpdir()}/skedia-records-`)
    t.teardown(() => rmSync(directory, { recursive: true }))
    const recorder = createFileRecorder(`${directory}/c1.jsonl`)
    const record = async (firstMs: number, lastMs: number): Promise<void> => {
      for (let atMs = firstMs; atMs <= lastMs; atMs += 1) {
        recorder.record({ type: 'lease', atMs, lease: 'x'.repeat(recordBytesMax / 3) })
        while (readRecords(files, directory).at(-1)?.atMs !== atMs) await delay(5)
      }
    }
    await record(1, 2)
    await preservingRecords(files, directory, () => record(3, 10))
    await record(11, 12)
    await preservingRecords(files, directory, () => record(13, 20))
    t.same(
      readRecords(files, directory).map((event) =>
        event.type === 'gap' ? `gap until ${event.endMs}` : event.atMs,
      ),
      [1, 2, 'gap until 9', 10, 11, 12, 'gap until 16', 17, 18, 19, 20],
    )
  },
)
