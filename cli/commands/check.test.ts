import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { verdictOf } from '../../harness/checkers/verdict.ts'
import { writeRun } from '../../harness/report/index.ts'
import { staleRun } from '../../harness/report/stale-run.fixture.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { main } from '../main.ts'

const files = createNodeFiles()
const dir = mkdtempSync(`${tmpdir()}/skedia-check-test-`)
t.teardown(() => rmSync(dir, { recursive: true }))

async function skedia(line: string) {
  const shell = {
    ...fakeShell({ args: line.split(' '), uid: 1000, env: { XDG_STATE_HOME: dir, PATH: dir } }),
    cwd: dir,
  }
  return { code: await main(shell), out: shell.out.join(''), err: shell.err.join('') }
}

t.test('an unsupported check is refused before anything starts', async (t) => {
  const cases = {
    '--faults kill,flood': /unknown fault "flood"/,
    '--time 0s': /1s to 1h/,
    '--clients 0': /from 1 to 200/,
    '--members 5': /--target skedia/,
    '--target api --members 5': /--target skedia/,
    '--target etcd': /no etcd on the PATH/,
    '--target skedia --name other': /starts new members/,
    '--target skedia --faults full-disk': /needs root/,
    '--target skedia --members 1 --faults partition': /single member/,
  }
  for (const [flags, err] of Object.entries(cases))
    t.match(await skedia(`check ${flags}`), { code: 64, err }, flags)
})

t.test('without a cluster nothing was tested, which is not a violation', async (t) => {
  t.match(await skedia('check'), { code: 2, err: /E_NO_CLUSTER/ })
})

t.test('a replay checks the history again and prints the steps in order', async (t) => {
  writeRun(files, `${dir}/runs`, 'one', { ...staleRun(), verdict: verdictOf([]) })
  t.match(await skedia('replay'), {
    code: 1,
    out: /partition m1.*m2 is leader in term 2.*#101 c4@m1 get.*✗ violated/s,
  })
  t.match(JSON.parse((await skedia('replay runs/one --json')).out), {
    result: 'violated',
    operations: { ok: 102 },
  })
})

t.test('a missing, truncated or incompatible run directory is refused', async (t) => {
  const directory = writeRun(files, `${dir}/runs`, 'two', staleRun())
  t.match(await skedia('replay nowhere'), { code: 64, err: /ENOENT/ })
  files.write(`${directory}/operations.jsonl`, '')
  t.match(await skedia('replay'), { code: 64, err: /0 lines, where run.json counts 102/ })
  files.write(`${directory}/run.json`, '{"format":9}')
  t.match(await skedia('replay'), { code: 64, err: /format 9/ })
})
