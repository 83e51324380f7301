import t from 'tap'
import { createNodeProcesses } from './processes.ts'

t.test("a program's output is not translated, whatever the user's locale", async (t) => {
  const env = { PATH: process.env['PATH'] ?? '', LC_ALL: 'C.UTF-8', LANGUAGE: 'de' }
  const { stdout, stderr } = await createNodeProcesses().run({
    command: 'sh',
    args: ['-c', 'echo "$LC_ALL"; ls /no/such/path'],
    env,
    timeoutMs: 30_000,
    allowFailure: true,
  })
  t.equal(stdout, 'C\n')
  t.match(stderr, /No such file or directory/)
})
