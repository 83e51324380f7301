import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { createLevelHost } from './level-backend.ts'
import { liveTables } from './manifest.ts'
import { findTableCorruption } from './table-check.ts'

const clock = createNodeClock()
const events = { onFailure: () => {} }
const bytes = (text: string) => new TextEncoder().encode(text)

async function databaseOf(t: Pick<typeof import('tap').t, 'teardown'>, entries: number): Promise<string> {
  const directory = mkdtempSync(`${tmpdir()}/skedia-tables-`)
  t.teardown(() => rmSync(directory, { recursive: true, force: true }))
  const backend = await createLevelHost({ directory, clock }).open('db-1', events)
  // Some values can be compressed, some cannot.
  for (let i = 0; i < entries; i += 1) {
    const value =
      i % 2 === 0 ? 'again and '.repeat(20) : Buffer.from(`${i * 7919}`.repeat(9)).toString('base64')
    backend.write([{ key: bytes(`key ${i}`), value: bytes(value) }])
  }
  await new Promise((resolve) => backend.checkpoint(resolve))
  await backend.close()
  return `${directory}/db-1`
}

void t.test('tables written by LevelDB pass the check, and flipped bits are detected', async (t) => {
  const path = await databaseOf(t, 600)
  const [name = ''] = liveTables(path)
  const table = readFileSync(`${path}/${name}`)
  t.equal(findTableCorruption(table), undefined)
  let harmless = 0
  for (let at = 0; at < table.length; at += 9) {
    const flipped = Buffer.from(table)
    flipped[at] = (flipped[at] ?? 0) ^ (1 << (at % 8))
    if (findTableCorruption(flipped) === undefined) harmless += 1
  }
  // The footer's padding is not checked.
  t.ok(harmless < 6, `${harmless} flips were not detected`)
  t.match(findTableCorruption(table.subarray(0, table.length - 1)), { what: /table footer is invalid/ })
  t.match(findTableCorruption(new Uint8Array(0)), { offset: 0 })
})

void t.test('a partial table left by a crash is ignored', async (t) => {
  const path = await databaseOf(t, 50)
  writeFileSync(`${path}/000099.ldb`, 'half a table')
  t.notOk(liveTables(path).includes('000099.ldb'))
  const directory = path.slice(0, path.lastIndexOf('/'))
  const backend = await createLevelHost({ directory, clock }).open('db-1', events)
  t.ok(backend.get(bytes('key 3')))
  await backend.close()
})

void t.test('a corrupt table is reported with its name, the offset and recovery advice', async (t) => {
  const path = await databaseOf(t, 600)
  const name = defined(
    readdirSync(path).find((each) => each.endsWith('.ldb')),
    'table',
  )
  const table = readFileSync(`${path}/${name}`)
  table[1000] = (table[1000] ?? 0) ^ 1
  writeFileSync(`${path}/${name}`, table)
  const directory = path.slice(0, path.lastIndexOf('/'))
  await t.rejects(createLevelHost({ directory, clock }).open('db-1', events), {
    code: 'corrupt',
    message:
      /db-1: \d+\.ldb is damaged at byte \d+: the checksum of a block does not match\. .*remove this member/,
  })
})
