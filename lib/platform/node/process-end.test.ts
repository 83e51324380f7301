import { spawnSync } from 'node:child_process'
import t from 'tap'

function run(statements: string) {
  const program = `import { beforeProcessEnds } from '${new URL('process-end.js', import.meta.url).href}'
    ${statements}`
  return spawnSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' })
}

t.test('Ctrl-C during a computation ends the program, although the listener is removed first', async (t) => {
  const { signal, stdout } = run(`const remove = beforeProcessEnds(console.log)
    process.kill(process.pid, 'SIGINT')
    remove()`)
  t.same([signal, stdout], ['SIGINT', ''])
})

t.test(
  'a listener that replaces another is called once, and the signal still ends the program',
  async (t) => {
    const { signal, stdout } = run(`beforeProcessEnds(console.error)()
    beforeProcessEnds(console.log)
    let turns = 0
    setInterval(() => (turns += 1) === 3 && process.kill(process.pid, 'SIGTERM'))`)
    t.same([signal, stdout], ['SIGTERM', 'the program got SIGTERM\n'])
  },
)
