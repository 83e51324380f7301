import { readFileSync } from 'node:fs'
import t from 'tap'
import ts from 'typescript'
import { sourcePaths } from './sources.ts'

t.test('the build rewrites no string, template or regular expression', async (t) => {
  const { leadingSpread, notRewritten }: Record<'leadingSpread' | 'notRewritten', RegExp> = await import(
    `${process.cwd()}/tools/object-spread.mjs`
  )
  t.match('{\n  ...a, b }', new RegExp(leadingSpread))
  const { memberComment }: { memberComment: RegExp } = await import(`${process.cwd()}/tools/bundle.mjs`)
  const affected: string[] = []
  for (const path of sourcePaths().filter((one) => !notRewritten.test(one))) {
    const text = readFileSync(path, 'utf8')
    const rewrites = [...text.matchAll(leadingSpread), ...text.matchAll(memberComment)]
    if (rewrites.length === 0) continue
    const file = ts.createSourceFile(path, text, ts.ScriptTarget.Latest)
    const visit = (node: ts.Node): void => {
      const isLiteral = ts.isLiteralExpression(node) || ts.isTemplateLiteralToken(node)
      if (isLiteral && rewrites.some(({ index }) => index >= node.getStart(file) && index < node.end))
        affected.push(path)
      node.forEachChild(visit)
    }
    visit(file)
  }
  t.same(affected, [])
})
