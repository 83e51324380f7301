/** Conformance tests for every `Disk` implementation. */
import t from 'tap'
import type { Disk } from '../disk.ts'
import type { FilesError } from '../files.ts'

export interface DiskUnderTest {
  readonly disk: Disk
  /** An empty directory for this test. */
  readonly directory: string
  /** Lets pending callbacks run. */
  readonly settle: () => Promise<void>
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (content: Uint8Array): string => new TextDecoder().decode(content)

export function diskConformance(name: string, create: () => DiskUnderTest): void {
  t.test(`${name}: reads return what was written at each position`, async (t) => {
    const { disk, directory } = create()
    const file = disk.open(`${directory}/a`, { create: true })
    file.write(bytes('hello world'), 0)
    file.write(bytes('W'), 6)
    file.write(bytes('!'), 11)
    t.equal(text(file.read(0, 100)), 'hello World!')
    t.equal(text(file.read(6, 5)), 'World')
    t.equal(file.sizeBytes(), 12)
    file.truncate(5)
    t.equal(text(file.read(0, 100)), 'hello')
    file.close()
    t.equal(text(disk.readFile(`${directory}/a`)), 'hello')
  })

  t.test(`${name}: sync calls back asynchronously`, async (t) => {
    const { disk, directory, settle } = create()
    const file = disk.open(`${directory}/a`, { create: true })
    file.write(bytes('x'), 0)
    const calls: unknown[] = []
    file.sync((error) => calls.push(error))
    file.sync((error) => calls.push(error), { isBrief: true })
    t.same(calls, [], 'not called synchronously')
    while (calls.length < 2) await settle()
    t.same(calls, [undefined, undefined])
    file.close()
  })

  t.test(`${name}: error codes distinguish missing and existing files`, async (t) => {
    const { disk, directory } = create()
    t.throws(() => disk.open(`${directory}/none`), { name: 'FilesError', code: 'ENOENT' })
    t.throws(() => disk.readFile(`${directory}/none`), { name: 'FilesError', code: 'ENOENT' })
    disk.open(`${directory}/a`, { create: true }).close()
    t.throws(() => disk.open(`${directory}/a`, { create: true }), { name: 'FilesError', code: 'EEXIST' })
  })

  t.test(`${name}: names are listed in order, renamed and removed`, async (t) => {
    const { disk, directory } = create()
    t.same(disk.list(`${directory}/none`), [])
    disk.makeDirectory(`${directory}/d`)
    for (const name of ['c', 'a', 'b']) disk.replaceFile(`${directory}/d/${name}`, bytes(name))
    t.same(disk.list(`${directory}/d`), ['a', 'b', 'c'])
    disk.rename(`${directory}/d/a`, `${directory}/d/z`)
    disk.remove(`${directory}/d/b`)
    disk.remove(`${directory}/d/b`)
    disk.syncDirectory(`${directory}/d`)
    t.same(disk.list(`${directory}/d`), ['c', 'z'])
    t.equal(text(disk.readFile(`${directory}/d/z`)), 'a')
    disk.replaceFile(`${directory}/d/z`, bytes('new'))
    t.equal(text(disk.readFile(`${directory}/d/z`)), 'new')
    disk.rename(`${directory}/d`, `${directory}/e`)
    t.same(disk.list(`${directory}/e`), ['c', 'z'])
    t.notOk(disk.exists(`${directory}/d/z`))
    t.throws(() => disk.remove(`${directory}/e`), { code: 'ENOTEMPTY' })
    t.throws(() => disk.removeTree(`${directory}/e`, ''), /is not a file name/)
    t.same(disk.list(`${directory}/e`), ['c', 'z'])
    disk.removeTree(directory, 'e')
    t.notOk(disk.exists(`${directory}/e`))
  })

  t.test(`${name}: asynchronous rename and remove report success and failure`, async (t) => {
    const { disk, directory, settle } = create()
    const outcomes: (string | undefined)[] = []
    const done = (error: FilesError | undefined) => outcomes.push(error?.code)
    const until = async (count: number) => {
      while (outcomes.length < count) await settle()
    }
    disk.replaceFile(`${directory}/a`, bytes('a'))
    disk.renameSoon(`${directory}/a`, `${directory}/b`, done)
    t.same(outcomes, [], 'not called synchronously')
    await until(1)
    t.same(disk.list(directory), ['b'])
    disk.removeSoon(`${directory}/b`, done)
    await until(2)
    t.same(disk.list(directory), [])
    disk.renameSoon(`${directory}/none`, `${directory}/c`, done)
    await until(3)
    disk.removeSoon(`${directory}/none`, done)
    await until(4)
    t.same(outcomes, [undefined, undefined, 'ENOENT', 'ENOENT'])
  })

  t.test(`${name}: a locked directory can be locked again after its release`, async (t) => {
    const { disk, directory } = create()
    const lock = disk.lock(directory)
    lock.release()
    disk.lock(directory).release()
    t.pass('locked twice')
  })
}
