/** Checks that the tests cited in docs/guides/security.md exist. */
import { readFileSync } from 'node:fs'
import t from 'tap'

void t.test('every test cited in docs/guides/security.md exists', (t) => {
  const named = [
    ...readFileSync('docs/guides/security.md', 'utf8').matchAll(
      /^- .*\[(.+)\]\(\.\.\/\.\.\/(.+\.test\.ts)\)/gm,
    ),
  ]
  t.ok(named.length >= 40, 'the lists are parsed')
  for (const [, claim = '', file = ''] of named) {
    const quote = claim.includes("'") ? '"' : "'"
    t.match(readFileSync(file, 'utf8'), `${quote}${claim}${quote}`, claim)
  }
  t.end()
})
