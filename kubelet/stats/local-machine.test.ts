import t from 'tap'
import { FilesError } from '../../lib/platform/files.ts'
import { LocalMachine } from './local-machine.ts'

void t.test('a node counts its pods and its own processes, and its CPU time never falls', async (t) => {
  const texts = new Map<string, string>()
  const run = (pid: number | 'self', ticks: number, kibibytes: number): void => {
    texts.set(`/proc/${pid}/stat`, `${pid} (a) b) S 1 1 1 0 -1 0 0 0 0 0 ${ticks} 1 0 0`)
    texts.set(`/proc/${pid}/status`, `VmRSS:\t 99999 kB\nRssAnon:\t ${kibibytes} kB\n`)
  }
  const readText = (path: string): string => {
    const text = texts.get(path)
    if (text === undefined) throw new FilesError({ code: 'ENOENT', path, attempted: 'read' })
    return text
  }
  const listed = [{ nodeName: 'n1', pid: 7 }, { nodeName: 'n2', pid: 8 }, { nodeName: 'n1' }]
  texts.set('processes.json', JSON.stringify(listed))
  run('self', 99, 1)
  run(7, 199, 2)
  run(8, 399, 4)
  const machine = new LocalMachine({ readText }, { nodeName: 'n1', hostProcessesFile: 'processes.json' })
  const pods = { cpuNanoseconds: 5, workingSetBytes: 10 }
  t.match(machine.sample(pods), { cpuNanoseconds: 3e9 + 5, workingSetBytes: 3 * 1024 + 10 })
  for (const file of ['stat', 'status']) texts.delete(`/proc/7/${file}`)
  run('self', 149, 1)
  t.match(machine.sample(pods), { cpuNanoseconds: 3.5e9 + 5, workingSetBytes: 1024 + 10 })
})
