import { readFileSync } from 'node:fs'
import t from 'tap'
import ts from 'typescript'
import { sourcePaths } from './sources.ts'

t.test('the build rewrites object spread inside no string, template or regular expression', async (t) => {
  const { leadingSpread, notRewritten }: Record<'leadingSpread' | 'notRewritten', RegExp> = await import(
    `${process.cwd()}/tools/object-spread.mjs`
  )
  t.match('{\n  ...a, b }', new RegExp(leadingSpread))
  const affected: string[] = []
  for (const path of sourcePaths().filter((one) => !notRewritten.test(one))) {
    const text = readFileSync(path, 'utf8')
    if (text.search(leadingSpread) < 0) continue
    const visit = (node: ts.Node): void => {
      const isLiteral = ts.isLiteralExpression(node) || ts.isTemplateLiteralToken(node)
      if (isLiteral && node.text.search(leadingSpread) >= 0) affected.push(path)
      node.forEachChild(visit)
    }
    visit(ts.createSourceFile(path, text, ts.ScriptTarget.Latest))
  }
  t.same(affected, [])
})
