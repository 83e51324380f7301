import { mkdirSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { planCluster } from '../../cluster/definition/cluster-plan.ts'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { main } from '../main.ts'
import { adaptAdvice, adaptAdviceText } from './advice.ts'

void t.test('every suggested command gets the program, once', async (t) => {
  const texts = [
    'skedia down && skedia up --runtime runc',
    'add workers afterwards with skedia node add',
    'add it with "skedia image load <archive>"',
    'follow `skedia status` instead (skedia slow-disk m1); or sudo skedia up',
  ]
  for (const program of ['npx skedia', 'pnpm exec skedia', 'yarn skedia', "node '/a b/skedia.js'"])
    for (const text of texts) {
      const adapted = adaptAdviceText(text, program)
      t.equal(adapted, text.replaceAll('skedia', program))
      t.equal(adaptAdviceText(adapted, program), adapted)
    }
})

void t.test('other uses of the word stay, and so does JSON', async (t) => {
  const texts = [
    'skedia 0.9.0 · node 22',
    ' skedia stopped in 5 ms · all data kept in /state/skedia/skedia',
    '✗ skedia down failed for 1 of 2 clusters',
    'skedia upgrade is in progress',
    'skedia join 192.0.2.1:6500 --token t',
    '{"fix":[{"command":"skedia up"}]}',
  ]
  const shell = fakeShell()
  for (const text of texts) adaptAdvice(shell.stdout, 'npx skedia').write(text)
  t.same(shell.out, texts)
})

void t.test('commands print adapted advice outside their fixes too, but not in a log', async (t) => {
  const root = t.testdir()
  const run = async (...args: readonly string[]) => {
    const shell = fakeShell({ args, env: { npm_command: 'exec', XDG_STATE_HOME: root } })
    await main(shell)
    return [...shell.out, ...shell.err].join('')
  }
  t.match(await run('--help'), 'Get started: npx skedia up --detach · npx skedia status')
  t.match(await run('up', '--machines=3', '--nodes=5'), 'afterwards with npx skedia node add')

  const cluster = planCluster({
    ...{ name: 'c', id: 'abc123', token: 't', createdAt: '2026-01-01T00:00:00Z', skediaVersion: '0.9.0' },
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    basePort: 6443,
    runtime: { kind: 'fake', reason: 'a test' },
    networkIndex: undefined,
  })
  mkdirSync(`${root}/c/logs`, { recursive: true })
  writeFileSync(`${root}/c/cluster.json`, JSON.stringify(cluster))
  writeFileSync(`${root}/c/logs/m1.log`, 'now run skedia status\n')
  t.match(await run('logs', 'm1', '--dir', `${root}/c`), 'now run skedia status')
})
