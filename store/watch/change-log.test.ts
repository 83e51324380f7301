import t from 'tap'
import { ChangeLog, changeLogBytesMax } from './change-log.ts'

const changesOf = (revision: number, sizeBytes: number) => ({
  revision,
  changes: [{ main: revision, sub: 0, key: 'k', record: new Uint8Array(sizeBytes), previous: undefined }],
})

void t.test('only the newest changes are retained, up to a size limit', (t) => {
  const log = new ChangeLog()
  for (let revision = 2; revision < 42; revision += 1) {
    log.push(changesOf(revision, changeLogBytesMax() / 8))
    log.stored()
  }
  t.equal(log.size, 7, 'each is slightly more than an eighth of the limit')
  t.same(
    [log.get(34), log.get(35)?.revision, log.get(41)?.revision, log.get(42)],
    [undefined, 35, 41, undefined],
  )
  t.equal(log.recordAt({ main: 40, sub: 0 })?.length, changeLogBytesMax() / 8)
  t.end()
})

void t.test('the newest revision is held however large it is', (t) => {
  const log = new ChangeLog()
  log.push(changesOf(2, 10))
  log.push(changesOf(3, 2 * changeLogBytesMax()))
  t.equal(log.size, 2, 'until the backend has it')
  log.stored()
  t.same([log.size, log.get(3)?.revision], [1, 3])
  log.push(changesOf(4, 10))
  log.stored()
  t.same([log.size, log.get(4)?.revision], [1, 4])
  t.end()
})

void t.test('revisions must be consecutive, except after clear', (t) => {
  const log = new ChangeLog()
  log.push(changesOf(2, 10))
  t.throws(() => log.push(changesOf(4, 10)), /revision 4 is out of order/)
  log.clear()
  log.push(changesOf(9, 10))
  t.same([log.size, log.get(9)?.revision], [1, 9])
  t.end()
})
