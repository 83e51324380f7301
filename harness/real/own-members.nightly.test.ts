import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import { diskFamilies, faultFamilies } from './families.ts'

const timeout = 300_000
t.setTimeout(4 * timeout)

/**
 * Runs a check, and interrupts it at the first line that matches `interruptAt`. `left` lists the files that
 * remain in its temporary directory.
 */
async function check(flags: string, interruptAt?: RegExp) {
  const dir = mkdtempSync(`${tmpdir()}/skedia-nightly-`)
  const args = ['bin/skedia.js', 'check', '--base-port', '16400', ...flags.split(' ')]
  const child = await createNodeProcesses().spawn({
    command: process.execPath,
    args,
    env: { PATH: process.env['PATH'] ?? '', TMPDIR: dir },
  })
  let reported = ''
  child.onLine = (line) => {
    t.comment(line)
    reported += `${line}\n`
    if (interruptAt?.test(line)) child.kill('SIGINT')
  }
  const { code } = await child.exited
  const left = readdirSync(dir).length
  rmSync(dir, { recursive: true })
  return { code, reported, left }
}

t.test('five members pass under every fault that this machine supports', { timeout }, async (t) => {
  const faults = faultFamilies.filter((family) => !diskFamilies.includes(family) || process.getuid?.() === 0)
  t.match(await check(`--target skedia --members 5 --time 60s --faults ${faults.join(',')}`), {
    code: 0,
    left: 0,
  })
})

t.test('as a control, the checkers accept a real etcd', { timeout }, async (t) => {
  t.match(await check('--target etcd'), { code: 0, left: 0 })
})

t.test('an interrupted check cleans up and is inconclusive', { timeout }, async (t) => {
  t.match(await check('--target skedia --no-namespaces', /frames lost/), {
    code: 2,
    reported: /was interrupted/,
    left: 0,
  })
})
