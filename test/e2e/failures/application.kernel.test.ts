/** The tutorial in docs/tutorials/applications.md, run by an ordinary user. */
import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { nightly, skipFile } from '../../../lib/platform/testing/skip.ts'
import { enterUserMachine } from '../host/user-machine.ts'
import { commandsOf } from '../manual.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
for (const program of ['redis-cli', 'etcd'])
  if (!existsSync(`/usr/bin/${program}`)) skipFile(t, `needs ${program}`)

const page = 'docs/tutorials/applications.md'
const { home, sh } = await enterUserMachine(t)
const timeout = 390_000
t.setTimeout(3 * timeout)

/** The commands of one section. sudo resets the PATH, on which the test has put Node. */
async function follow(heading: string): Promise<string> {
  const commands = commandsOf(page, heading).filter((command) => command.includes('examples/'))
  const printed = await sh(
    `${commands.join('\n').replace('sudo node', 'sudo "$(command -v node)"')} || echo "exit $?"`,
    timeout,
  )
  t.comment(printed)
  return printed
}

await sh('ln -s ../project/examples .')

await t.test(
  'Redis loses the writes of a partitioned primary, and its logs say why',
  { timeout },
  async (t) => {
    t.match(readFileSync(page, 'utf8'), readFileSync('examples/application/lost-writes.mjs', 'utf8'))
    t.match(await follow('A partition'), /✗ violated\n.*lost-writes.*\n +redis-0 lost \d+ of [^]*exit 1/)
    t.match(readFileSync(`${home}/runs/latest/report.html`, 'utf8'), '+switch-master')
    await t.rejects(sh('skedia replay runs/latest'), /lost-writes: \d+ of \d+ acknowledged/)
  },
)

await t.test('etcd loses nothing under generated faults', { ...nightly, timeout }, async (t) => {
  const printed = await follow('Generated faults')
  t.equal(printed.match(/✓ held/g)?.length, 2)
  t.notMatch(printed, /^exit/m)
})

await t.test('Redis loses unsynced writes in a power cut', { timeout }, async (t) => {
  t.match(await follow('A power cut'), /✗ violated\n.*lost-writes[^]*power-cut node\/n3/)
  t.match(readFileSync(`${home}/runs/latest/report.html`, 'utf8'), 'DB loaded from append only file')
})
