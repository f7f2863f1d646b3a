//! Names in Rust source: the items of the library, and the routes of the program. The tools that ask the compiler need a
//! nightly toolchain or a build of their own, which takes minutes.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use syn::{
    Expr, ExprLit, ExprMethodCall, Ident, ImplItem, Item, Lit, TraitItem, Type, UseTree, Visibility, visit::Visit,
};

use super::{
    files, read,
    signatures::{Language, signatures},
};

fn parse(file: &Path) -> Result<syn::File> {
    syn::parse_file(&read(file)?).with_context(|| file.display().to_string())
}

/// What `lib.rs` exports; of these types the public fields, variants, methods and implemented traits; and the features.
pub fn public_items(package: &Path) -> Result<Vec<String>> {
    let root = package.join("src/lib.rs");
    let defines = read(&root)?.lines().any(|line| line.starts_with("pub ") && !line.starts_with("pub use "));
    ensure!(!defines, "{}: export with `pub use` only, so that this check finds every item", root.display());
    let mut exported = Vec::new();
    for item in parse(&root)?.items {
        match item {
            Item::Use(item) if is_public(&item.vis) => used(&item.tree, &mut exported),
            _ => {}
        }
    }
    let mut names = exported.clone();
    for file in files(&package.join("src"), "rs")? {
        names.extend(signatures(Language::Rust, &read(&file)?, &exported));
        for (owner, members) in parse(&file)?.items.iter().filter_map(members) {
            if exported.contains(&owner.to_string()) {
                names.extend(members.iter().map(|member| format!("{owner}::{member}")));
            }
        }
    }
    let manifest = read(&package.join("Cargo.toml"))?;
    let features = manifest.lines().skip_while(|line| *line != "[features]").skip(1);
    let features = features.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(" = "));
    names.extend(features.filter(|(name, _)| !name.starts_with('#')).map(|(name, _)| format!("feature {name}")));
    Ok(names)
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

fn used(tree: &UseTree, names: &mut Vec<String>) {
    match tree {
        UseTree::Path(path) => used(&path.tree, names),
        UseTree::Group(group) => group.items.iter().for_each(|tree| used(tree, names)),
        UseTree::Name(name) => names.push(name.ident.to_string()),
        UseTree::Rename(name) => names.push(name.rename.to_string()),
        UseTree::Glob(_) => names.push("*".to_owned()),
    }
}

/// The type or trait that an item defines or implements, with the public members that the item gives it.
fn members(item: &Item) -> Option<(&Ident, Vec<String>)> {
    let (owner, members): (&Ident, Vec<&Ident>) = match item {
        Item::Struct(item) => {
            let public = item.fields.iter().filter(|field| is_public(&field.vis));
            (&item.ident, public.filter_map(|field| field.ident.as_ref()).collect())
        }
        Item::Enum(item) => (&item.ident, item.variants.iter().map(|variant| &variant.ident).collect()),
        Item::Trait(item) => {
            let members = item.items.iter().filter_map(|member| match member {
                TraitItem::Fn(member) => Some(&member.sig.ident),
                TraitItem::Const(member) => Some(&member.ident),
                TraitItem::Type(member) => Some(&member.ident),
                _ => None,
            });
            (&item.ident, members.collect())
        }
        Item::Impl(item) => {
            let Type::Path(owner) = &*item.self_ty else { return None };
            let members = item.items.iter().filter_map(|member| match member {
                ImplItem::Fn(member) if is_public(&member.vis) => Some(&member.sig.ident),
                ImplItem::Const(member) if is_public(&member.vis) => Some(&member.ident),
                _ => None,
            });
            let implemented = item.trait_.as_ref().and_then(|(path, _)| Some(&path.segments.last()?.ident));
            (&owner.path.segments.last()?.ident, members.chain(implemented).collect())
        }
        _ => return None,
    };
    Some((owner, members.iter().map(ToString::to_string).collect()))
}

/// The paths that the management ports of workers and operator pass to `Router::route`, as they are written there. Pages
/// of the console are for people, not for programs.
pub fn routes(crates: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for package in ["admin", "operator"] {
        let mut routes = Routes::default();
        for file in files(&crates.join(package).join("src"), "rs")? {
            routes.visit_file(&parse(&file)?);
        }
        let paths = routes.0.iter().filter(|path| !path.starts_with("/console"));
        names.extend(paths.map(|path| format!("{package} {path}")));
    }
    Ok(names)
}

#[derive(Default)]
struct Routes(Vec<String>);

impl Visit<'_> for Routes {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if module.ident != "tests" {
            syn::visit::visit_item_mod(self, module);
        }
    }

    fn visit_expr_method_call(&mut self, call: &ExprMethodCall) {
        if call.method == "route" || call.method == "nest" {
            self.0.extend(call.args.first().and_then(path));
        }
        syn::visit::visit_expr_method_call(self, call);
    }
}

/// `"/path"` or `&format!("/{table}")`.
fn path(argument: &Expr) -> Option<String> {
    match argument {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value()),
        Expr::Reference(reference) => path(&reference.expr),
        Expr::Macro(format) => format.mac.parse_body::<syn::LitStr>().ok().map(|text| text.value()),
        _ => None,
    }
}
