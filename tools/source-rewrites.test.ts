import { readFileSync } from 'node:fs'
import t from 'tap'
import ts from 'typescript'
import { sourcePaths } from './sources.ts'

/** Tests and planted bugs quote source code. */
const notBundled = /\.(test\.ts|tsx)$|(^|\/)test\/planted\//

t.test('the bundler rewrites no string, template or regular expression', async (t) => {
  const { memberComment }: { memberComment: RegExp } = await import(`${process.cwd()}/tools/bundle.mjs`)
  const affected: string[] = []
  for (const path of sourcePaths().filter((one) => !notBundled.test(one))) {
    const text = readFileSync(path, 'utf8')
    const rewrites = [...text.matchAll(memberComment)]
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
