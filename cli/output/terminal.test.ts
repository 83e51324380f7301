import t from 'tap'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { main } from '../main.ts'
import { paint } from './steps.ts'
import { escapeOutput } from './terminal.ts'

function printed(text: string): string {
  const shell = fakeShell()
  escapeOutput(shell.stdout).write(text)
  return shell.out.join('')
}

t.test("control characters in data are escaped, and the command's own colours are kept", async (t) => {
  t.equal(printed(paint('red', '\u001b[31m')), '\u001b[31m\\u001b[31m\u001b[0m')
  t.equal(printed('\u001b]0;title\u0007\u009b\rx'), '\\u001b]0;title\\u0007\\u009b\\u000dx')
  t.equal(printed('a\té ✓\r\nb\n'), 'a\té ✓\r\nb\n')
})

t.test('JSON output keeps its meaning', async (t) => {
  const value = { message: '\\\u009b\u001b\u007f' }
  t.same(JSON.parse(printed(JSON.stringify(value, null, 2))), value)
})

t.test('both output streams of a command are escaped', async (t) => {
  for (const flags of [[], ['--json']]) {
    const shell = fakeShell({ args: ['status', '--dir', '/nowhere\u009b35m', ...flags] })
    await main(shell)
    t.match([...shell.out, ...shell.err].join(''), '/nowhere\\u009b35m')
  }
})
