import { execFileSync } from 'node:child_process'
import { closeSync, createReadStream, openSync, readFileSync } from 'node:fs'
import t from 'tap'
import { fileDestination } from './log-destination.ts'

void t.test('a log that blocks loses lines and counts them, while the process goes on', async (t) => {
  const path = `${t.testdir()}/pipe`
  execFileSync('mkfifo', [path])
  const descriptor = openSync(path, 'r+')
  const loss = Promise.withResolvers<number>()
  const destination = fileDestination(descriptor, loss.resolve)
  for (let count = 0; count < 3000; count += 1) destination.write(`${'x'.repeat(999)}\n`)
  const lost = await loss.promise
  t.ok(lost > 1000)
  let sizeBytes = 0
  for await (const chunk of createReadStream(path, { end: (3000 - lost) * 1000 - 1 }))
    sizeBytes += chunk.length
  t.equal(sizeBytes / 1000 + lost, 3000)
  closeSync(descriptor)
})

void t.test('the last lines before an exit are written', async (t) => {
  const path = `${t.testdir()}/log`
  const script = `import { fileDestination } from '${new URL('log-destination.js', import.meta.url)}'
    const log = fileDestination(1, () => {})
    for (const line of ['a', 'b', 'c']) log.write(line)
    process.exit()`
  const descriptor = openSync(path, 'a')
  execFileSync(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', descriptor] })
  closeSync(descriptor)
  t.same(readFileSync(path, 'utf8').split('').sort(), ['a', 'b', 'c'])
})
