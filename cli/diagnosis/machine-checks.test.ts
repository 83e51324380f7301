import t from 'tap'
import { FakeFiles, fakeShell } from '../../cluster/host/testing/fakes.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { checkMachine, renderFindings } from './machine-checks.ts'

const { clock, processes } = createNodePlatform({ component: 'test', logLevel: 'silent' })

void t.test('each missing prerequisite comes with the command that installs it', async (t) => {
  const files = new FakeFiles()
  for (const program of ['apt-get', 'ip']) files.write(`/usr/bin/${program}`, '')
  const shell = fakeShell({ uid: 1000, env: { XDG_STATE_HOME: process.execPath } })
  const text = renderFindings(await checkMachine(shell, { clock, files, processes }))
  t.match(text, /✗ state directory .* not a directory/)
  t.match(text, /fix: sudo apt-get install runc nftables .*containernetworking-plugins/)
  t.match(text, /fix: sudo .*\/usr\/bin\/node \/skedia\/bin\/skedia.js up/)
})

void t.test('macOS is not told to install Linux programs', async (t) => {
  const shell = { ...fakeShell(), platform: 'darwin arm64' }
  const text = renderFindings(await checkMachine(shell, { clock, files: new FakeFiles(), processes }))
  t.match(text, /real containers need Linux/)
  t.notMatch(text, /runc/)
})
