/** The tutorial in docs/tutorials/applications.md, run by an ordinary user. */
import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../../platform/testing/skip.ts'
import { enterUserMachine } from '../host/user-machine.ts'
import { commandsOf } from '../manual.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
for (const program of ['redis-cli', 'etcd'])
  if (!existsSync(`/usr/bin/${program}`)) skipFile(t, `needs ${program}`)

const page = 'docs/tutorials/applications.md'
const { home, sh } = await enterUserMachine(t)
const timeout = 390_000
t.setTimeout(timeout)

await t.test('Redis loses writes in a generated partition, and etcd does not', { timeout }, async (t) => {
  t.match(readFileSync(page, 'utf8'), readFileSync('examples/application/lost-writes.mjs', 'utf8'))
  const commands = commandsOf(page, 'Run it').filter((command) => command.includes('examples/'))
  const printed = await sh(['ln -s ../project/examples .', ...commands].join('\n'), timeout)
  t.comment(printed)
  t.match(printed, /^redis, no fault: held$/m)
  t.match(printed, /^shrunk [1-9]\d* times to \[\{"kind":"split","target":"pod\/db-0"[^{]*\]$/m)
  t.match(printed, /^etcd, pod\/db-0 for \d+ ms: held$/m)
  t.match(readFileSync(`${home}/runs/redis-violated/report.html`, 'utf8'), 'acknowledged writes are missing')
  await t.rejects(sh('skedia replay runs/redis-violated'), /lost-writes: \d+ of \d+ acknowledged/)
  t.match(await sh('skedia replay runs/etcd-held'), /no acknowledged write was lost\n.* [1-9]\d* unknown/)
})
