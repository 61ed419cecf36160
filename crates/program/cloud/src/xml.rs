//! The XML of AWS and Azure: elements with text or other elements. Attributes and namespaces are dropped, and a DTD is refused.

use roxmltree::{Document, Node, ParsingOptions};

use crate::error::Error;

/// How deep elements may nest. EC2 needs about twelve levels.
const DEPTH_MAX: usize = 32;
/// How many elements and texts a document may have. An EC2 instance takes about 500.
const NODES_MAX: u32 = 1_000_000;

/// An element and everything in it.
pub struct Element {
    pub name: String,
    /// The text directly in it.
    pub text: String,
    children: Vec<Element>,
}

impl Element {
    /// The root of a document.
    pub fn parse(bytes: &[u8]) -> Result<Self, Error> {
        let text = std::str::from_utf8(bytes).map_err(|_| Error::new("invalid XML: it is not UTF-8"))?;
        let options = ParsingOptions { nodes_limit: NODES_MAX, ..ParsingOptions::default() };
        // S3 sends spaces to keep a connection open while it works.
        let document = Document::parse_with_options(text.trim_start(), options);
        let document = document.map_err(|error| Error::new(format!("invalid XML at {}", error.pos())))?;
        Self::of(document.root_element(), DEPTH_MAX)
    }

    fn of(node: Node<'_, '_>, levels_left: usize) -> Result<Self, Error> {
        let levels_left = levels_left.checked_sub(1).ok_or_else(|| Error::new("the XML is nested too deeply"))?;
        let children = node.children().filter(Node::is_element).map(|child| Self::of(child, levels_left));
        Ok(Self {
            name: node.tag_name().name().to_owned(),
            text: node.children().filter(Node::is_text).filter_map(|child| child.text()).collect(),
            children: children.collect::<Result<_, _>>()?,
        })
    }

    /// The elements at a path below this one, such as `Errors/Error`.
    pub fn all(&self, path: &str) -> Vec<&Self> {
        path.split('/').fold(vec![self], |parents, name| {
            parents.into_iter().flat_map(|parent| &parent.children).filter(|child| child.name == name).collect()
        })
    }

    /// The text of the first of them.
    pub fn text_of(&self, path: &str) -> Option<&str> {
        self.all(path).into_iter().next().map(|element| element.text.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_matches_only_at_its_depth() {
        let root = Element::parse(br#" <?xml version="1.0"?><r xmlns="x"><a><b>1</b></a><b>&lt;2</b></r>"#).unwrap();
        assert_eq!((root.text_of("b"), root.text_of("a/b"), root.text_of("c")), (Some("<2"), Some("1"), None));
    }

    #[test]
    fn deep_nesting_entities_and_cut_documents_are_refused() {
        let deep = "<a>".repeat(50_000) + &"</a>".repeat(50_000);
        for text in [deep.as_str(), r#"<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>"#, "<a><b></b>", ""] {
            assert!(Element::parse(text.as_bytes()).is_err());
        }
    }
}
