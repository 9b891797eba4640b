/**
 * Defines a guard for Stryker. Its own mutators skip every operand that is not a comparison, such as
 * `isOpen` in `isOpen && count > 0`, and cannot remove a call.
 */
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'

/** The parts of Babel's syntax tree that are used here. */
interface SyntaxNode {
  readonly type: string
  readonly operator?: string
  readonly name?: string
  readonly value?: unknown
  readonly consequent?: SyntaxNode
  readonly expression?: SyntaxNode
  readonly argument?: SyntaxNode
  readonly callee?: SyntaxNode
}

interface SyntaxPath {
  readonly node: SyntaxNode
  readonly parent: SyntaxNode
  /** The property of the parent that holds the node. */
  readonly key: string | number | null
  find(isWanted: (path: SyntaxPath) => boolean): SyntaxPath | null
}

interface Mutator {
  readonly name: string
  mutate(path: SyntaxPath): SyntaxNode[]
}

const CONDITIONS: Mutator = {
  name: 'Condition',
  mutate: (path) => constantsFor(path).map((value) => ({ type: 'BooleanLiteral', value })),
}

const CALLS: Mutator = {
  name: 'Call',
  mutate({ node }) {
    const callee = calleeOf(node)
    const isRemovable = callee && callee.type !== 'Super' && callee.name !== 'violated'
    return isRemovable ? [{ type: 'EmptyStatement' }] : []
  },
}

/**
 * Replaces Stryker's mutators in this process. Stryker has no kind of plugin for mutators, so this
 * changes an internal list; package.json pins the version, and a unit test checks the effect.
 */
export async function installMutators(removesCalls: boolean): Promise<void> {
  const entry = createRequire(import.meta.url).resolve('@stryker-mutator/instrumenter')
  const list = new URL('mutators/index.js', pathToFileURL(entry))
  const { allMutators }: { allMutators: Mutator[] } = await import(list.href)
  allMutators.splice(0, allMutators.length, CONDITIONS, ...(removesCalls ? [CALLS] : []))
}

/** The constants that disable an expression; none unless it is a guard. */
function constantsFor(path: SyntaxPath): boolean[] {
  const own = neutralValueOf(path.node)
  const outer = neutralValueOf(path.parent)
  const isCondition = path.parent.type === 'IfStatement' && path.key === 'test'
  if (!isCondition && outer === null) return []
  if (path.find(({ node }) => isAssertion(node))) return []
  // `a && b` is not replaced with true, because each of its operands is.
  return (outer === null ? [false, true] : [outer]).filter((value) => value !== own)
}

/** The value with which an operand of this node has no effect; null unless it is `&&` or `||`. */
function neutralValueOf({ operator }: SyntaxNode): boolean | null {
  return operator === '&&' || operator === '||' ? operator === '&&' : null
}

/** An assertion never fails in a correct program, so no scenario can notice its removal. */
function isAssertion({ type, consequent }: SyntaxNode): boolean {
  return type === 'IfStatement' && calleeOf(consequent)?.name === 'violated'
}

/** undefined unless the node is a statement that consists of a call. */
function calleeOf(node: SyntaxNode | undefined): SyntaxNode | undefined {
  if (node?.type !== 'ExpressionStatement') return undefined
  const { expression } = node
  const call = expression?.type === 'AwaitExpression' ? expression.argument : expression
  return call?.type.endsWith('CallExpression') ? call.callee : undefined
}
