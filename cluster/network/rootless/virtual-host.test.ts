import t from 'tap'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { ProcessError, type Processes } from '../../../lib/platform/processes.ts'
import { FakeFiles } from '../../host/testing/fakes.ts'
import { userScopeCommand } from './virtual-host.ts'

const option = '--expand-environment=no'

function commandIfSystemdRefuses(word: string) {
  const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
  const files = new FakeFiles()
  files.write('/sys/fs/cgroup/cgroup.controllers', 'cpu')
  const run: Processes['run'] = async ({ command, args, allowFailure }) => {
    const result = { code: args.includes(word) ? 1 : 0, signal: undefined, stdout: '', stderr: '' }
    if (result.code === 0 || allowFailure) return result
    throw new ProcessError({ command, code: 'EXIT', result })
  }
  return userScopeCommand({ ...platform, files, processes: { ...platform.processes, run } })
}

t.test('systemd-run is told not to expand variables, if it knows that option', async (t) => {
  t.equal((await commandIfSystemdRefuses(''))?.includes(option), true)
  t.equal((await commandIfSystemdRefuses(option))?.includes(option), false)
  t.equal(await commandIfSystemdRefuses('--user'), undefined)
})
