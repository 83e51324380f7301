import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { createNodeFiles } from '../platform/node/files.ts'
import { createFileRecorder, recordBytesMax } from '../platform/node/recorder.ts'
import { readRecords } from './records.ts'

t.test('a record survives a torn line, and keeps the newest events within its bound', async (t) => {
  const [files, directory] = [createNodeFiles(), mkdtempSync(`${tmpdir()}/skedia-records-`)]
  t.teardown(() => rmSync(directory, { recursive: true }))
  t.same(readRecords(files, `${directory}/missing`), [])
  files.write(`${directory}/m1.jsonl`, '{"type":"sta')
  const recorder = createFileRecorder(`${directory}/m1.jsonl`)
  for (let atMs = 1; atMs <= 8; atMs += 1) {
    recorder.record({ type: 'status', atMs, status: 'x'.repeat(recordBytesMax / 3) })
    while (readRecords(files, directory).at(-1)?.atMs !== atMs) await delay(5)
  }
  t.same(
    readRecords(files, directory).map(({ process, atMs }) => `${process} ${atMs}`),
    ['m1 5', 'm1 6', 'm1 7', 'm1 8'],
  )
})
