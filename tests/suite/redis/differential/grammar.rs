//! Reads `grammar.txt`, whose header explains its syntax, and expands its templates into commands.

use std::{collections::HashMap, iter::Peekable, sync::LazyLock, vec::IntoIter};

use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};

use super::notation::{Command, Token, sections, tokens};

pub static GRAMMAR: LazyLock<Grammar> = LazyLock::new(|| Grammar::parse(include_str!("grammar.txt")));

pub struct Grammar {
    rules: HashMap<String, Node>,
    pub families: Vec<Family>,
}

/// The commands of one data type, or those that work on any key.
pub struct Family {
    pub name: &'static str,
    pub templates: Vec<Template>,
}

/// One way to call a command.
pub struct Template {
    /// The command's name in upper case.
    pub name: &'static str,
    node: Node,
}

enum Node {
    Word(Vec<u8>),
    Reference(String),
    /// Alternatives, each of which is a sequence.
    Choice(Vec<Vec<Node>>),
    Optional(Box<Node>),
    Repeated(Count, Box<Node>),
}

#[derive(Clone, Copy, PartialEq)]
enum Count {
    Random,
    /// A random count that is written before the repetitions, as `numkeys` is.
    Written,
    /// The same count as the last written one.
    Matching,
}

impl Grammar {
    fn parse(file: &'static str) -> Self {
        let node = |text: &str| choice(&mut tokens(text, "[](){}|#=$").into_iter().peekable(), None);
        let mut grammar = Self { rules: HashMap::new(), families: Vec::new() };
        for (name, lines) in sections(file) {
            if name == "rules" {
                let rules = lines.iter().map(|line| line.split_once(" = ").expect("a rule has a name"));
                grammar.rules.extend(rules.map(|(name, text)| (name.to_owned(), node(text))));
            } else {
                let template =
                    |line: &'static str| Template { name: line.split(' ').next().expect("a name"), node: node(line) };
                grammar.families.push(Family { name, templates: lines.into_iter().map(template).collect() });
            }
        }
        grammar
    }

    /// Returns the name of the family that has a template for this command.
    pub fn family_of(&self, name: &str) -> Option<&'static str> {
        let has_it = |family: &&Family| family.templates.iter().any(|template| template.name == name);
        self.families.iter().find(has_it).map(|family| family.name)
    }
}

/// Parses alternatives up to and including the bracket `end`.
fn choice(tokens: &mut Peekable<IntoIter<Token>>, end: Option<u8>) -> Node {
    let mut alternatives = vec![Vec::new()];
    loop {
        let node = match tokens.next() {
            token if token == end.map(Token::Symbol) => return Node::Choice(alternatives),
            Some(Token::Word(word)) => Node::Word(word),
            Some(Token::Symbol(b'|')) => {
                alternatives.push(Vec::new());
                continue;
            }
            Some(Token::Symbol(b'$')) => match tokens.next() {
                Some(Token::Word(name)) => Node::Reference(String::from_utf8_lossy(&name).into_owned()),
                other => panic!("expected the name of a rule, found {other:?}"),
            },
            Some(Token::Symbol(b'(')) => choice(tokens, Some(b')')),
            Some(Token::Symbol(b'[')) => Node::Optional(Box::new(choice(tokens, Some(b']')))),
            Some(Token::Symbol(b'{')) => Node::Repeated(Count::Random, Box::new(choice(tokens, Some(b'}')))),
            Some(Token::Symbol(prefix @ (b'#' | b'='))) if tokens.next_if_eq(&Token::Symbol(b'{')).is_some() => {
                let count = if prefix == b'#' { Count::Written } else { Count::Matching };
                Node::Repeated(count, Box::new(choice(tokens, Some(b'}'))))
            }
            other => panic!("unexpected {other:?} in the grammar"),
        };
        alternatives.last_mut().expect("there is at least one").push(node);
    }
}

/// Expands one template or rule.
pub struct Expansion<'a> {
    random: &'a mut StdRng,
    /// Resolves the references that are not rules of the grammar.
    builtin: &'a mut dyn FnMut(&str, &mut StdRng) -> Vec<u8>,
    words: Vec<Vec<u8>>,
    count: usize,
}

impl<'a> Expansion<'a> {
    pub fn new(random: &'a mut StdRng, builtin: &'a mut dyn FnMut(&str, &mut StdRng) -> Vec<u8>) -> Self {
        Self { random, builtin, words: Vec::new(), count: 0 }
    }

    pub fn command(mut self, template: &Template) -> Command {
        self.expand(&template.node);
        Command(self.words)
    }

    /// Expands a rule that stands for a single word.
    pub fn word(mut self, rule: &str) -> Vec<u8> {
        self.expand(&GRAMMAR.rules[rule]);
        self.words.pop().expect("the rule gives a word")
    }

    fn expand(&mut self, node: &Node) {
        match node {
            Node::Word(word) => self.words.push(word.clone()),
            Node::Reference(name) => match GRAMMAR.rules.get(name) {
                Some(rule) => self.expand(rule),
                None => self.words.push((self.builtin)(name, self.random)),
            },
            Node::Choice(alternatives) => {
                let sequence = alternatives.choose(self.random).expect("there is at least one");
                sequence.iter().for_each(|node| self.expand(node));
            }
            Node::Optional(node) if self.random.random_bool(0.5) => self.expand(node),
            Node::Optional(_) => {}
            Node::Repeated(count, node) => {
                let times = if *count == Count::Matching { self.count } else { self.random.random_range(1..=3) };
                if *count == Count::Written {
                    self.count = times;
                    self.words.push(times.to_string().into_bytes());
                }
                (0..times).for_each(|_| self.expand(node));
            }
        }
    }
}
